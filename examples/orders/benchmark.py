#!/usr/bin/env python3
"""Searches for the bug `double-charge` in real Docker or in Splitbrain, and repeats the failures.

Both sides have compose.yaml, its workload, and the same kinds and rates of faults. The side `docker` needs a local
daemon that nothing else uses, and the subnet 172.29.54.0/24. docs/compose.md has the results.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import ctypes
import json
import os
import pathlib
import random
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
SERVICES = ["db", "queue", "api", "worker", "proxy"]
# The defaults for a Compose file, without the faults that Docker has no command for.
DURATION_S, EVERY_S, LASTING_S = 20, 5, (0.5, 3)
SOURCES = [["crash", "stop", "pause"], ["partition"]]
CGROUPS = pathlib.Path("/sys/fs/cgroup")
PROJECT = "splitbrain_benchmark"
NETWORK, TOOLS = f"{PROJECT}_default", f"{PROJECT}_tools"
# A driver begins at order 1000 times its number, so small numbers would collide in a long search.
WORKLOAD = """
for number in 1000 2000 3000; do python3 shop.py http://proxy:8080 $number >/dev/null & done
until timeout 10 python3 audit.py money 2>&1 | grep 'was charged'; do sleep 2; done
"""

Fault = collections.namedtuple("Fault", "at_s kind victim lasting_s")


def call(*words, statuses=(0,)):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=1800)
    if done.returncode not in statuses:
        raise RuntimeError(f"`{' '.join(done.args)}` ended with status {done.returncode}: {done.stderr.strip()}")
    return done.stdout


def children_s():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def schedule(seed):
    """Draws the faults of one run. A victim is an index into the sorted containers."""
    draw, faults = random.Random(seed), []
    for kinds in SOURCES:
        at_s = 0
        while (at_s := at_s + draw.uniform(0.5, 1.5) * EVERY_S) < DURATION_S:
            faults.append(Fault(at_s, draw.choice(kinds), draw.randrange(len(SERVICES) + 1), draw.uniform(*LASTING_S)))
    return sorted(faults)


class Daemons:
    """The processor time of Docker's processes. Those of a container end with it, so they are sampled."""

    PARTS = {**dict.fromkeys(["dockerd", "containerd", "containerd-shim"], "daemons"), "fuse-overlayfs": "FUSE"}

    def __init__(self):
        self.ticks, self.lock = {part: {} for part in self.PARTS.values()}, threading.Lock()
        threading.Thread(target=self.watch, daemon=True).start()

    def watch(self):
        while True:
            self.parts_s()
            time.sleep(0.5)

    def parts_s(self):
        with self.lock:
            for pid in filter(str.isdigit, os.listdir("/proc")):
                with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", errors="replace") as file:
                    name, _, rest = file.read().partition("(")[2].rpartition(")")
                    if name in self.PARTS:
                        # Fields 14 to 17 of proc(5) are its own time and that of ended children, and 22 is its start.
                        # A shim's children include the programs of its container, which the cgroup has counted.
                        fields = rest.split()
                        self.ticks[self.PARTS[name]][pid, fields[19]] = sum(map(int, fields[11:13 if name == "containerd-shim" else 15]))
            return {part: sum(ticks.values()) / os.sysconf("SC_CLK_TCK") for part, ticks in self.ticks.items()}


class Docker:
    """A search starts the system once, and its runs follow each other. A repetition has a new system."""

    def __init__(self, options, scratch):
        self.runs_max, self.daemons, self.containers = options.runs_max, Daemons(), []
        is_systemd = call("docker", "info", "--format", "{{.CgroupDriver}}").strip() == "systemd"
        # A common parent keeps the processor time of containers that have ended.
        self.cgroup = f"{PROJECT}.slice" if is_systemd else f"/{PROJECT}"
        override = scratch / "docker.yaml"
        override.write_text(json.dumps({
            "services": {name: {"cgroup_parent": self.cgroup} for name in [*SERVICES, "migrate"]},
            # Docker only accepts a fixed address in a subnet that the user has chosen.
            "networks": {"default": {"ipam": {"config": [{"subnet": "172.29.54.0/24"}]}}},
        }))
        has_plugin = subprocess.run(["docker", "compose", "version"], capture_output=True).returncode == 0
        self.compose = [*(["docker", "compose"] if has_plugin else ["docker-compose"]),
                        "-p", PROJECT, "-f", HERE / "compose.yaml", "-f", override]

    def processor_s(self):
        name, containers_s = self.cgroup.lstrip("/"), 0
        if (file := CGROUPS / "cpuacct" / name / "cpuacct.usage").exists():
            containers_s = int(file.read_text()) / 1e9
        elif (file := CGROUPS / name / "cpu.stat").exists():
            containers_s = int(file.read_text().split()[1]) / 1e6
        elif self.containers:
            raise RuntimeError(f"cannot find the cgroup {name} in {CGROUPS}")
        return {"containers": containers_s, **self.daemons.parts_s(), "commands": children_s()}

    def inspect(self, names):
        return json.loads(call("docker", "inspect", *names))

    def wait_until_healthy(self, names):
        deadline = time.monotonic() + 120
        while True:
            states = [container["State"] for container in self.inspect(names)]
            if all(it["Status"] == "running" and it.get("Health", {}).get("Status") in (None, "healthy") for it in states):
                return
            if time.monotonic() > deadline:
                raise RuntimeError("the containers are not healthy after 120 s")
            time.sleep(0.5)

    def commands(self, kind, container):
        """Returns the commands that begin and end a fault."""
        name, address = container["Name"][1:], container["NetworkSettings"]["Networks"][NETWORK]["IPAddress"]
        service = container["Config"]["Labels"]["com.docker.compose.service"]
        begin, end = {
            "crash": (["kill"], ["start"]),
            "stop": (["stop"], ["start"]),
            "pause": (["pause"], ["unpause"]),
            "partition": (["network", "disconnect", NETWORK], ["network", "connect", "--ip", address, "--alias", service, NETWORK]),
        }[kind]
        return ["docker", *begin, name], ["docker", *end, name]

    @contextlib.contextmanager
    def system(self):
        """Yields the process of the workload, which ends when it sees the bug."""
        workload = None
        try:
            call(*self.compose, "up", "--detach")
            containers = self.inspect(call(*self.compose, "ps", "-q", *SERVICES).split())
            self.containers = sorted(containers, key=lambda container: container["Name"])
            # nginx resolves `api` once. A reconnection fixes the addresses, which overlapping faults would swap.
            for container in self.containers:
                for command in self.commands("partition", container):
                    call(*command)
            self.wait_until_healthy([container["Id"] for container in self.containers])
            workload = subprocess.Popen(
                ["docker", "run", "--name", TOOLS, "--network", NETWORK, "--cgroup-parent", self.cgroup,
                 "-v", f"{HERE}:/app:ro", "-w", "/app", "-e", "SPLITBRAIN_SHARED=/tmp", "-e", "PGSERVICE=shop",
                 "-e", "PGSERVICEFILE=/app/secrets/pg_service.conf", "splitbrain-example/python", "sh", "-c", WORKLOAD],
                stdout=subprocess.DEVNULL)
            deadline = time.monotonic() + 60
            while subprocess.run(["docker", "exec", TOOLS, "test", "-s", "/tmp/accepted"], capture_output=True).returncode:
                if time.monotonic() > deadline:
                    raise RuntimeError("the system has accepted no order after 60 s")
                time.sleep(0.3)
            yield workload
        finally:
            call("docker", "rm", "--force", TOOLS, statuses=(0, 1))
            if workload:
                workload.wait()
            call(*self.compose, "down", "--volumes", "--timeout", "0")
            self.containers = []
            # Docker leaves the parent, and only root can remove it.
            for cgroup in [CGROUPS / PROJECT, *CGROUPS.glob(f"*/{PROJECT}")]:
                with contextlib.suppress(OSError):
                    cgroup.rmdir()

    def run(self, workload, faults, on_failure=lambda: None):
        """Returns whether the bug shows. Calls `on_failure` at once then, while faults may still last."""
        start, over = time.monotonic(), threading.Event()
        # Docker refuses to pause a stopped container, for example. So such faults wait for each other.
        locks = {(fault.victim, fault.kind == "partition"): threading.Lock() for fault in faults}

        def inject(fault):
            begin, end = self.commands(fault.kind, self.containers[fault.victim])
            if over.wait(start + fault.at_s - time.monotonic()):
                return
            with locks[fault.victim, fault.kind == "partition"]:
                until = time.monotonic() + fault.lasting_s
                try:
                    call(*begin)
                except RuntimeError as error:
                    print(f"skipped a fault: {error}", file=sys.stderr)
                    return
                over.wait(until - time.monotonic())
                call(*end)

        def recover(injections):
            for injection in injections:
                injection.result()
            if not over.wait(start + DURATION_S - time.monotonic()):
                self.wait_until_healthy([container["Id"] for container in self.containers])
                # The last retries and one more audit need this time.
                over.wait(4)

        with concurrent.futures.ThreadPoolExecutor(len(faults) + 1) as pool:
            try:
                recovery = pool.submit(recover, [pool.submit(inject, fault) for fault in faults])
                while workload.poll() is None and not recovery.done():
                    time.sleep(0.1)
                status = workload.poll()
                if status is None:
                    recovery.result()
                elif status == 0:
                    on_failure()
                else:
                    raise RuntimeError(f"the workload ended with status {status}")
                return status == 0
            finally:
                over.set()

    def search(self, first_seed, stop_clocks):
        with self.system() as workload:
            for runs in range(1, self.runs_max + 1):
                faults = schedule(first_seed + runs - 1)
                if self.run(workload, faults, stop_clocks):
                    return runs, faults
            stop_clocks()
            return self.runs_max, None

    def repeats(self, faults):
        with self.system() as workload:
            return self.run(workload, faults)


class Splitbrain:
    """A search is one command with one job. It includes the start, and the run that saves the failure."""

    def __init__(self, options, scratch):
        self.binary, self.runs_max, self.scratch = options.binary, options.runs_max, scratch
        self.files = ["-f", HERE / "compose.yaml"]
        if not options.default_faults:
            times = {"every": f"{EVERY_S}s", "lasting": [f"{round(1000 * limit)}ms" for limit in LASTING_S]}
            override = scratch / "splitbrain.yaml"
            override.write_text(json.dumps({
                "services": {name: {"x-splitbrain": {"crash": "kill"}} for name in SERVICES},
                "x-splitbrain": {"nemesis": [{"fault": SOURCES[0], "victims": "one", **times},
                                             {"fault": "partition", "shape": "isolate-one", **times}]},
            }))
            self.files += ["-f", override]
        # PR_SET_CHILD_SUBREAPER: orphans become children of this process, so their processor time counts.
        ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)

    def processor_s(self):
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        return {"commands": children_s()}

    def search(self, first_seed, stop_clocks):
        report = self.scratch / str(first_seed)
        result = call(self.binary, "run", *self.files, "--seeds", f"{first_seed}..{first_seed + self.runs_max}", "--jobs", 1,
                      "--stop-at-first", "--shrink", 0, "--report", report, "--json", statuses=(0, 1))
        stop_clocks()
        result = json.loads(result)
        for failure in result["failures"]:
            if failure["property"] != "charged-once":
                raise RuntimeError(f"seed {failure['seed']} has another failure: {failure['what']}")
            return failure["seed"] - first_seed + 1, failure["replay"]
        return self.runs_max, None

    def repeats(self, failure):
        return "was charged" in call(self.binary, "replay", failure, statuses=(0, 1))


def measure(side, first_seed):
    """Returns the runs, the wall time, the parts of the processor time, and the failure if there is one."""
    clocks = []

    def read_clocks():
        clocks.append((time.monotonic(), side.processor_s()))

    read_clocks()
    runs, failure = side.search(first_seed, read_clocks)
    (start, before), (end, after) = clocks
    return runs, end - start, {part: after[part] - before[part] for part in after}, failure


def compare(side, options):
    rows, failures = [], []
    for search in range(options.searches):
        runs, wall_s, parts, failure = measure(side, 1000 * search)
        rows.append((runs, wall_s, sum(parts.values())))
        failures += [failure] if failure else []
        detail = ", ".join(f"{part} {time_s:.1f}" for part, time_s in parts.items())
        print(f"search {search + 1}: {'found' if failure else 'not found'} after {runs} runs, {wall_s:.1f} s, "
              f"{rows[-1][2]:.1f} s of processor time ({detail}), load {os.getloadavg()[0]:.1f}", flush=True)
    for name, column in zip(["runs", "wall time in s", "processor time in s"], zip(*rows)):
        print(f"{name}: mean {statistics.mean(column):.1f}, from {min(column):.0f} to {max(column):.0f}", flush=True)
    for number, failure in enumerate(failures[:options.failures], 1):
        start = time.monotonic()
        repeated = sum(side.repeats(failure) for _ in range(options.repeats))
        print(f"failure {number}: repeats {repeated} of {options.repeats} times, in {time.monotonic() - start:.0f} s", flush=True)


def main():
    def count(text):
        if int(text) < 1:
            raise ValueError(text)
        return int(text)

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("side", choices=["docker", "splitbrain"])
    parser.add_argument("--searches", type=count, default=5, help="the number of searches (5)")
    parser.add_argument("--runs-max", type=count, default=16, help="a search gives up after this many runs (16)")
    parser.add_argument("--failures", type=int, default=2, help="how many of the failures are repeated (2)")
    parser.add_argument("--repeats", type=count, default=5, help="how often each of them is repeated (5)")
    parser.add_argument("--binary", default="splitbrain", help="a release build of Splitbrain (splitbrain)")
    parser.add_argument("--default-faults", action="store_true", help="Splitbrain also has the faults that Docker lacks")
    options = parser.parse_args()
    if not shutil.which(program := "docker" if options.side == "docker" else options.binary):
        sys.exit(f"benchmark: cannot find `{program}`")
    # With the port 0, Docker chooses a free one.
    os.environ.update(BUG="double-charge", PORT="0")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with tempfile.TemporaryDirectory() as scratch:
            compare({"docker": Docker, "splitbrain": Splitbrain}[options.side](options, pathlib.Path(scratch)), options)
    except (RuntimeError, OSError, subprocess.TimeoutExpired) as error:
        sys.exit(f"benchmark: {error}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
