"""The change that corrects the workers' backends in load balancers."""

from scaler.model.plans.changes import ChangeKind, steps_of
lazy from scaler.maintenance.worker_backends import planning, recipe, view

CHANGES = (
    ChangeKind(
        "worker-backends",
        "in-place",
        replan=lambda: planning.replan,
        view=lambda: view.WorkerBackendsView,
        steps=lambda: steps_of(recipe),
        job_actions={"apply"},
        result="configured",
    ),
)
