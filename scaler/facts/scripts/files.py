"""Runs on a host by its own Python (3.6 and later, standard library only): what its components need, as JSON.

It follows their units to the files that they name, and only reads. Of a file with a key, a token or a password,
no more than a certificate and the API server's URL leave the host, unless secrets are wanted for a new master.
"""

import base64
import functools
import glob
import hashlib
import ipaddress
import json
import os
import re
import shutil
import subprocess
import sys

KUBERNETES = ("kubelet", "kube-proxy")
# What a program uses although no file names it.
HELPERS = {
    "containerd": ("containerd-shim", "containerd-shim-runc-v1", "containerd-shim-runc-v2", "ctr", "runc", "crictl"),
    "dockerd": ("docker", "docker-init", "docker-proxy"),
    "crio": ("conmon", "crun", "pinns", "runc", "crictl"),
    "kubelet": ("kubeadm", "kubectl", "crictl"),
    "kube-apiserver": ("kubectl",),
    "etcd": ("etcdctl", "etcdutl"),
}
DEFAULTS = {
    "containerd": ("/etc/containerd/config.toml", "/etc/containerd/conf.d", "/etc/containerd/certs.d"),
    "dockerd": ("/etc/docker/daemon.json", "/etc/docker/certs.d"),
    "crio": ("/etc/crio", "/etc/containers"),
    "kubelet": ("/etc/crictl.yaml", "/opt/cni/bin"),
    "nginx": ("/etc/nginx/nginx.conf",),
}
TUNING = (
    "/etc/sysctl.d",
    "/etc/modules-load.d",
    "/etc/modprobe.d",
    "/etc/security/limits.d",
    "/etc/systemd/system.conf.d",
    "/etc/systemd/journald.conf.d",
)
PATH = re.compile(r"(?:^|[\s=\"',\[])[-+!@]?((?:/[\w.@+*-]+)+)", re.MULTILINE)
# Settings that name directories of which all files count.
WHOLE = re.compile(
    r"(?:config_path|bin_dirs?|cni-bin-dir|config-dir|staticPodPath|pod-manifest-path)\W+?(/[\w./:@+-]+)"
)
NETWORKS = re.compile(r"(?:\bconf_dir|cni-conf-dir)\W+?(/[\w./@+-]+)")
OF_THE_HOST = re.compile(
    r"/(proc|sys|dev|run|var/run|tmp|etc/ssl/certs|etc/pki|etc/ca-certificates)(/|$)"
    r"|/etc/(resolv\.conf|hosts|hostname|machine-id|fstab|localtime|os-release|passwd|group|shadow)$"
)
WRITTEN = re.compile(r"^/var/log/|\.(log|pid|lock|sock)$")
SECRET = re.compile(
    r"PRIVATE KEY|client-key-data|://[^/\s:@]+:[^/\s@]+@"
    r"|(?i:pass(?:word|wd)?|token|secret|(?:access|api|secret|encryption)[-_]?key|\bauth|authorization)"
    r"[\"']?[ \t]*[:=][ \t\[\"']*"
    r"(?!true\b|false\b)[^\s\"'{\[\]]|\bstats auth\s|\b(?:insecure-)?password[ \t]+[^\s=:]+[ \t]*$",
    re.MULTILINE,
)
# What installers and manuals write in place of a credential: one such word, or two with a colon, also in base64.
STAND_IN = (
    r"(?:<[a-z _-]+>|\$\{\w+\}|x{3,}|\*{3,}|(?:change|replace)[-_]?me"
    r"|(?:(?:my|your|example)[-_]?)?(?:user(?:[-_]?name)?|pass(?:word|wd)?|token|secret)(?:[-_]here)?)"
)
SAMPLE = re.compile("(?i)%s(?::%s)?" % (STAND_IN, STAND_IN))
# A whole value: in quotes, the rest of a line, or the login in a URL.
VALUE = re.compile(
    r"(?m)([:=][ \t\[]*\")([^\"\n]*)(?=\"(?:[\s,\]}]|$))|([:=][ \t\[]*')([^'\n]*)(?='(?:[\s,\]}]|$))"
    r"|(://)([^/\s@]+)(?=@[^@\s]*(?:\s|$))|(\w[ \t]*[:=][ \t]*)([^\s\"'=:]+={0,2})(?=[ \t\r]*$)"
)
PEM = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
ROUTE = re.compile(r"\bip route (?:add|replace) (\d+\.\d+\.\d+\.\d+)/\d+ via ")
LARGEST = 1 << 20


def text_of(path):
    try:
        with open(path, "rb") as file:
            return file.read(LARGEST).decode("latin-1")
    except OSError:
        return ""


def output(*argv):
    try:
        return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=30).stdout.decode()
    except OSError:
        return ""


def uncommented(text):
    return re.sub(r"(?m)^[ \t]*[#;].*$", "", text)


def is_sample(value):
    value = re.sub(r"(?i)^(basic|bearer) ", "", value)
    try:
        decoded = base64.b64decode(value, validate=True).decode().rstrip("\n")
    except ValueError:
        decoded = value
    return not value or bool(SAMPLE.fullmatch(value) or SAMPLE.fullmatch(decoded))


def has_secret(text):
    """Return whether ``text`` has a key, a token or a password that is neither empty nor a sample."""
    samples = [found.span(found.lastindex) for found in VALUE.finditer(text) if is_sample(found.group(found.lastindex))]
    for start, end in reversed(samples):
        text = text[:start] + "false" + text[end:]
    return bool(SECRET.search(text))


def service(pid):
    """Return program, unit and arguments of a process; None if it belongs to no service, or to a pod."""
    cgroup, argv = text_of("/proc/%s/cgroup" % pid), text_of("/proc/%s/cmdline" % pid).split("\0")[:-1]
    units = re.findall(r"/([^/\n]+\.service)", cgroup)
    try:
        program = re.sub(r" \(deleted\)$", "", os.readlink("/proc/%s/exe" % pid))
        contained = os.readlink("/proc/%s/ns/pid" % pid) != os.readlink("/proc/self/ns/pid") or "kubepods" in cgroup
    except OSError:
        return None
    if contained or not units or not argv:
        return None
    name = os.path.basename(argv[0].partition(":")[0])
    return {"name": name, "program": program, "unit": units[-1], "argv": argv, "pid": pid}


def command(found):
    """Return the arguments of a service, with what etcd has in its environment as flags."""
    given = re.findall(r"(?:^|\0)ETCD_(\w+)=([^\0]*)", text_of("/proc/%s/environ" % found["pid"]))
    flags = ["--%s=%s" % (key.lower().replace("_", "-"), value) for key, value in given if found["name"] == "etcd"]
    return [found["argv"][0], *flags, *found["argv"][1:]]


def package_of(path):
    real = os.path.realpath(path)
    found = re.search(r"(?m)^([\w.+-]+)[:,]", output("dpkg-query", "-S", real, re.sub("^/usr/", "/", real)))
    found = found or re.match(r"=(\S+)", output("rpm", "-qf", "--qf", "=%{NAME}\n", real))
    return found.group(1) if found else ""


@functools.lru_cache(maxsize=None)
def replaced_in(package):
    """Return the names of the package's files that somebody has overwritten."""
    return re.findall(r"(?m)^..5.*/(.*)$", output("dpkg", "--verify", package) or output("rpm", "-V", package))


def digest(path):
    found = hashlib.sha256()
    with open(path, "rb") as file:
        for block in iter(lambda: file.read(LARGEST), b""):
            found.update(block)
    return found.hexdigest()


def field(name, text):
    return (re.findall(r"(?<![\w-])%s\"?:\s*[\"']?([^\s\"',}]+)" % name, uncommented(text)) or [""])[0]


class Found:
    """What was found so far."""

    def __init__(self, secrets):
        self.secrets = secrets
        self.units, self.directories = [], set()
        self.files, self.programs, self.packages, self.kubeconfigs = {}, {}, {}, {}

    def add_service(self, found):
        self.add_unit(found["unit"])
        own = [word[5:] for word in text_of("/proc/%s/environ" % found["pid"]).split("\0") if word.startswith("PATH=")]
        beside = os.path.dirname(found["program"])
        # Others in the PATH may belong to a package that the node does not use.
        places = dict.fromkeys(("runc", "crun", "conmon"), ":".join([*own, beside]))
        helpers = [shutil.which(name, path=places.get(name, beside)) for name in HELPERS.get(found["name"], ())]
        command = " ".join(found["argv"])
        defaults = () if found["name"] == "nginx" and " -c " in command else DEFAULTS.get(found["name"], ())
        for path in filter(None, [found["program"], *helpers, *defaults]):
            self.add_all(path)
        self.follow(command)

    def add_unit(self, name):
        shown = output("systemctl", "show", "-p", "FragmentPath", "-p", "DropInPaths", "-p", "Requires", name)
        for socket in re.findall(r"[= ]((?!systemd-|dbus)[\w-]+\.socket)", shown):
            self.add_unit(socket)
        if name not in self.units:
            self.units.append(name)
            self.follow(shown)

    def add_all(self, top):
        self.add(top)
        for place, _, names in os.walk(top):
            for name in sorted(names):
                path = os.path.join(place, name)
                # Installers leave their own scripts among the CNI plugins.
                wanted = not top.endswith("/bin") or (os.path.isfile(path) and text_of(path).startswith("\x7fELF"))
                if wanted and re.match(r"\w[\w.@+:=-]*$", name, re.ASCII):
                    self.add(path)

    def add(self, path, *, follow=True):
        path = os.path.normpath(path)
        if OF_THE_HOST.match(path) or any(path in each for each in (self.files, self.programs, self.packages)):
            return
        if os.path.isdir(path):
            # nginx writes to logs below its prefix.
            self.directories.update(filter(os.path.isdir, (path, path + "/logs")))
        elif WRITTEN.search(path):
            self.add(os.path.dirname(path))
        elif os.path.isfile(path):
            text = text_of(path)
            runs = text.startswith(("\x7fELF", "#!"))
            # The kubelet is always copied: a package of today may be newer than the API server.
            package = package_of(path) if runs and not os.path.basename(path).startswith(("kube", "etcd")) else ""
            if package and os.path.basename(os.path.realpath(path)) not in replaced_in(package):
                self.packages[path] = package
            elif text.startswith("\x7fELF"):
                self.programs[path] = digest(path)
            else:
                self.add_text(path, text, follow=follow and not runs)

    def add_text(self, path, text, *, follow):
        is_kubeconfig = bool(re.search(r"\bclusters\"?:", text) and field("server", text))
        secret = is_kubeconfig or "\0" in text or len(text) == LARGEST or has_secret(text)
        secret = secret or re.search("token|secret|passw|credential[^/]*$(?<!yaml)", os.path.basename(path))
        self.files[path] = {
            "mode": "%04o" % (os.stat(path).st_mode & 0o777),
            "text": None if secret and not self.secrets else text,
        }
        if is_kubeconfig:
            named = text_of(os.path.join(os.path.dirname(path), field("client-certificate", text)))
            pems = PEM.findall(base64.b64decode(field("client-certificate-data", text)).decode("latin-1") or named)
            self.kubeconfigs[path] = {"server": field("server", text), "certificate": pems[0] if pems else ""}
        elif follow and "-----BEGIN" not in text:
            self.follow(uncommented(text))

    def follow(self, text):
        whole = [path for paths in WHOLE.findall(text) for path in paths.split(":")]
        if re.search(r"(?m)^kind: *Pod\b", text):
            # Other paths in a static pod are those of its container.
            whole, text = re.findall(r"hostPath:[\s{]+path: *[\"']?(/etc/(?!ssl|kubernetes\s)[\w./-]+)", text), ""
        for path in whole:
            if not re.match(r"(/usr(/local)?)?(/s?bin)?/?$", path):
                self.add_all(path)
        for pattern in PATH.findall(text):
            for path in sorted(glob.glob(pattern)) if "*" in pattern else [pattern]:
                self.add(path)

    def add_local_balancer(self):
        servers = " ".join(each["server"] for each in self.kubeconfigs.values())
        for port in set(re.findall(r"//(?:127[\d.]+|localhost|\[::1\]):(\d+)", servers)):
            for pid in re.findall(r"pid=(\d+)", output("ss", "-ltnp", "sport = :" + port)):
                found = service(pid)
                if found and not re.search("worker process|kube-apiserver", found["argv"][0]):
                    self.add_service(found)

    def add_network(self, pods):
        """Add the CNI's configuration, and the enabled units that set routes to pods."""
        texts = uncommented("\n".join(each["text"] or "" for each in self.files.values()))
        for directory in NETWORKS.findall(texts) or ["/etc/cni/net.d"]:
            self.add_all(directory)
        for unit in sorted(glob.glob("/etc/systemd/system/*.wants/*.service")):
            text = uncommented(text_of(unit))
            scripts = [text_of(path) for path in re.findall(r"(?m)^ExecStart=-?(/\S+)", text) if os.path.isfile(path)]
            if any(ipaddress.ip_address(each) in pods for each in ROUTE.findall("\n".join([text, *scripts]))):
                self.add_unit(os.path.basename(unit))

    def add_tuning(self):
        for path in sorted(path for directory in TUNING for path in glob.glob(directory + "/*.conf")):
            real = os.path.realpath(path)
            if uncommented(text_of(real)).strip() and (real != path or not package_of(path)):
                self.add(real, follow=False)


def main():
    wanted = json.loads(sys.argv[1])
    found = Found(wanted["secrets"])
    running = {each["name"]: each for each in map(service, filter(str.isdigit, os.listdir("/proc"))) if each}
    running = {name: running[name] for name in wanted["components"] if name in running}
    for each in running.values():
        found.add_service(each)
    if "kubelet" in running:
        found.add_local_balancer()
        if wanted["pod_network"]:
            found.add_network(ipaddress.ip_network(wanted["pod_network"]))
        found.add_tuning()
    for pattern in wanted["paths"]:
        for path in glob.glob(pattern):
            found.add(path, follow=False)
    last = [running[name]["unit"] for name in KUBERNETES if name in running]
    answer = dict(
        {key: value for key, value in vars(found).items() if key != "secrets"},
        units=sorted(found.units, key=last.__contains__),
        directories=sorted(found.directories),
        commands={name: command(each) for name, each in running.items()},
        hosts=text_of("/etc/hosts"),
    )
    print(json.dumps(answer))


if __name__ == "__main__":
    main()
