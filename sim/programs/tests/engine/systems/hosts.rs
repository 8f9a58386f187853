//! The user and the memory of a service, and the limits of its host.

use super::{assert_contains, run, try_load};

#[test]
fn a_start_script_changes_its_user() {
    let tables = r##"
        [services.db]
        user = "root"
        command = "{data}/start"
        files.start = """#!/bin/sh
        sleep 2; echo "$(id -un) in $HOME"
        sleep 99 &
        as() { setpriv --reuid=daemon --regid=daemon --clear-groups "$@"; }
        as sh -c "id -un; kill $! || echo no kill; setpriv --reuid=0 true || echo no way back"
        as --inh-caps=+kill --ambient-caps=+kill sh -c "kill $! && echo killed"
        exec sleep 99
        """
        [services.plain]
        command = "sh -c 'sleep 3; echo plain is $(id -u); exec sleep 99'"
    "##;
    let run =
        run(tables).valid().logs(&["root in /root", "daemon", "no kill", "no way back", "killed"]);
    run.logs(&["plain is 65534"]);
    let error = try_load("[services.db]\nuser = 'no-such-user'\ncommand = 'true'").err().unwrap();
    assert_contains(&error, "the user `no-such-user` does not exist");
}

#[test]
fn a_service_above_its_memory_is_killed() {
    let service =
        |code| format!("[services.db]\nmem_limit = '48m'\ncommand = '''PYTHON -c \"{code}\"'''");
    let reserves = "import mmap, time; space = mmap.mmap(-1, 1 << 30, mmap.MAP_PRIVATE); space[0] = 1; time.sleep(99)";
    run(&service(reserves)).valid();
    // The memory is free again before the next call.
    let failed =
        run(&service("import time; time.sleep(2); bytes(60_000_000).upper(); time.sleep(99)"));
    let what = &failed.violates("service-exit").what;
    assert_contains(
        what,
        "137, after db has run out of its 48 MiB of memory, and has killed python",
    );
    let error = try_load("[services.db]\nmem_limit = 'much'\ncommand = 'true'").err().unwrap();
    assert_contains(&error, "`much` is not a size");
}
