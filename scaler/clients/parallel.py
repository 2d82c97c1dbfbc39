"""Run functions in parallel, on threads that an aborted run does not wait for."""

from __future__ import annotations

import threading
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Any, Self

from scaler.clients.timeouts import limit_text, scaled
from scaler.errors import ScalerError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from types import TracebackType


_AT_ONCE = 50
_Task = tuple["Future[Any]", "Callable[[], Any]"]


class Threads:
    """A thread pool like concurrent.futures has, but an interruption or the end of the process does not wait for it.

    Without ``wait_on_exit``, the end of the ``with`` block does not wait either.
    """

    def __init__(self, at_once: int, *, wait_on_exit: bool = True) -> None:
        self._at_once, self._wait_on_exit = at_once, wait_on_exit
        self._tasks: SimpleQueue[_Task | None] = SimpleQueue()
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        """Return the pool; threads are started as they are needed."""
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Wait for the submitted work; after an interruption, do not wait, and cancel what has not started."""
        aborted = not self._wait_on_exit or (kind is not None and not issubclass(kind, Exception))
        if aborted:
            self._drop()
        self._end()
        try:
            for thread in [] if aborted else self._threads:
                thread.join()
        except BaseException:
            self._drop()
            self._end()
            raise

    def submit[**P, T](self, work: Callable[P, T], *arguments: P.args, **named: P.kwargs) -> Future[T]:
        """Run ``work`` in a thread; return its future."""
        future: Future[T] = Future()
        self._tasks.put((future, partial(work, *arguments, **named)))
        if len(self._threads) < self._at_once:
            thread = threading.Thread(target=self._work, daemon=True)
            self._threads.append(thread)
            thread.start()
        return future

    def map[T](self, work: Callable[..., T], *of: Iterable[object]) -> Iterator[T]:
        """Run ``work`` for each of ``of``; yield the results in order."""
        futures = [self.submit(work, *each) for each in zip(*of, strict=True)]
        return (future.result() for future in futures)

    def _drop(self) -> None:
        with suppress(Empty):
            while True:
                task = self._tasks.get_nowait()
                if task:
                    task[0].cancel()

    def _end(self) -> None:
        for _ in self._threads:
            self._tasks.put(None)

    def _work(self) -> None:
        while task := self._tasks.get():
            future, work = task
            if not future.set_running_or_notify_cancel():
                continue
            try:
                future.set_result(work())
            except BaseException as e:  # noqa: BLE001 - future.result() raises it
                future.set_exception(e)


def catch_error[T](work: Callable[[], T]) -> T | ScalerError:
    """Return the result of ``work``, or its error, since one failure must not hide the other results."""
    try:
        return work()
    except ScalerError as e:
        return e
    except Exception as e:  # noqa: BLE001 - an unexpected error must not hide the other results either
        return ScalerError(f"{type(e).__name__}: {e}")


def in_background[T](work: Callable[[], T]) -> Future[T | ScalerError]:
    """Start ``work`` in a thread for which nothing waits; the future gets its result or its error."""
    future: Future[T | ScalerError] = Future()
    threading.Thread(target=lambda: future.set_result(catch_error(work)), daemon=True).start()
    return future


def timeout_error(seconds: float) -> ScalerError:
    """Return the error for something that did not answer within ``seconds``."""
    return UnreachableError(f"no answer within {limit_text(seconds)}")


def run_each[T](
    names: Iterable[str], work: Callable[[str], T], *, at_once: int = _AT_ONCE, seconds: float | None = None
) -> dict[str, T | ScalerError]:
    """Run ``work`` for all ``names``, up to ``at_once`` in parallel; a ScalerError becomes the result of its name.

    With ``seconds``, all start together and the results that exist by then are returned: any other error is a result
    too, and so is the lack of an answer.
    """

    def one(name: str) -> T | ScalerError:
        if seconds is not None:
            return catch_error(partial(work, name))
        try:
            return work(name)
        except ScalerError as e:
            return e

    names = list(names)
    with Threads(at_once if seconds is None else len(names), wait_on_exit=seconds is None) as pool:
        futures = {name: pool.submit(one, name) for name in names}
        if seconds is None:
            return {name: future.result() for name, future in futures.items()}
        done, _ = wait(futures.values(), timeout=scaled(seconds))
        return {name: future.result() if future in done else timeout_error(seconds) for name, future in futures.items()}
