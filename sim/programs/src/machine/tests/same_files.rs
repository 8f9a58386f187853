//! Random sequences of calls on files give the same results in the real kernel and in a host.
//!
//! One interpreter runs on each side, for all sequences. `SPLITBRAIN_CASES` sets their number.

use super::{Cluster, N1, PROGRAMS, PYTHON};
use crate::machine::credentials::Credentials;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::Stdio;

fn path() -> impl Strategy<Value = String> {
    let name =
        || select(&["a", "a", "a", "b", "b", "b", "c", "c", "d", "d", "e", "e", ".", ".."][..]);
    let names = prop_oneof![
        4 => name().prop_map(str::to_owned),
        4 => (select(&["a", "b", "a/b", "d"][..]), name()).prop_map(|(a, b)| format!("{a}/{b}")),
        1 => prop::collection::vec(name(), 2..4).prop_map(|names| names.join("/")),
    ];
    let (start, end) = (prop::bool::weighted(0.2), prop::bool::weighted(0.08));
    (start, names, end).prop_map(|(is_absolute, names, has_slash)| {
        format!(
            "{}{names}{}",
            if is_absolute { "@/" } else { "" },
            if has_slash { "/" } else { "" }
        )
    })
}

fn slot() -> impl Strategy<Value = u8> {
    0..3_u8
}

/// A path from the current folder.
fn plain() -> impl Strategy<Value = (Option<u8>, String)> {
    (Just(None), path())
}

/// A path from the current folder, or from a descriptor.
fn place() -> impl Strategy<Value = (Option<u8>, String)> {
    (prop::option::weighted(0.2, slot()), path())
}

fn open_flags() -> impl Strategy<Value = i32> {
    use libc::{O_CREAT, O_DIRECTORY, O_EXCL, O_PATH, O_RDWR, O_TMPFILE, O_TRUNC, O_WRONLY};
    let kinds = [0, 0, O_DIRECTORY, O_PATH, O_RDWR, O_WRONLY | O_TRUNC, O_WRONLY | libc::O_APPEND];
    let new = [O_CREAT, O_CREAT | O_RDWR, O_CREAT | O_EXCL | O_RDWR, O_TMPFILE | O_RDWR];
    let more = [0, 0, 0, 0, libc::O_NOFOLLOW, libc::O_NOATIME];
    let kinds = [&kinds[..], &new, &[O_TMPFILE | O_EXCL | O_RDWR]].concat();
    (select(kinds), select(more.to_vec())).prop_map(|(kind, more)| kind | more)
}

macro_rules! calls {
    ($($weight:literal => $name:literal($($argument:expr),*),)*) => {
        prop::strategy::Union::new_weighted(vec![
            $(($weight, (Just($name), $($argument),*).prop_map(|call| json!(call)).boxed()),)*
        ])
    };
}

fn call(has_users: bool) -> impl Strategy<Value = Value> {
    let mode = || select(&[0o777, 0o755, 0o700, 0o644, 0o660, 0o500, 0o300, 0o1775, 0o2775, 0][..]);
    let (stays, removes_folder) = (libc::AT_SYMLINK_NOFOLLOW, libc::AT_REMOVEDIR);
    let lookup = || select(vec![0, stays]);
    // -1 and -2 stand for `UTIME_NOW` and `UTIME_OMIT`.
    let time = || select(&[-2, -1, -1, 9, 11][..]);
    let rules = [libc::RESOLVE_NO_SYMLINKS, libc::RESOLVE_BENEATH, libc::RESOLVE_IN_ROOT];
    let attribute = || select(&["user.a", "user.a", "user.b", "other"][..]);
    let id = || select(if has_users { &[-1, 0, 1, 2][..] } else { &[-1, -1, 1][..] });
    let node = select(&[libc::S_IFIFO | 0o666, libc::S_IFSOCK | 0o666, 0o640][..]);
    let of_one_user = calls! {
        12 => "open"(place(), open_flags(), mode(), slot(), select([&[0; 9][..], &rules].concat())),
        1 => "close"(slot()),
        2 => "read"(place()),
        3 => "write"(slot()),
        2 => "sendfile"(slot(), slot(), prop::option::of(0..3)),
        2 => "copy"(slot(), slot(), prop::option::of(0..3), prop::option::of(0..9)),
        1 => "ftruncate"(slot(), 0..9),
        1 => "truncate"(plain(), 0..9),
        4 => "stat"(place(), any::<bool>()),
        2 => "fstat"(slot()),
        2 => "list"(slot()),
        1 => "readlink"(place()),
        4 => "mkdir"(place(), mode()),
        1 => "mknod"(place(), node),
        3 => "symlink"(place(), path()),
        3 => "link"(place(), place(), select(vec![0, libc::AT_SYMLINK_FOLLOW])),
        2 => "link_open"(slot(), place()),
        8 => "unlink"(place(), select(vec![0, removes_folder])),
        12 => "rename"(place(), place(), select(&[0, 0, 1, 2][..])),
        2 => "access"(place(), 0..8, select(vec![0, stays, libc::AT_EACCESS])),
        2 => "chmod"(place(), mode()),
        1 => "fchmod"(slot(), mode()),
        2 => "chown"(place(), id(), id(), lookup()),
        1 => "fchown"(slot(), id(), id()),
        1 => "utimens"(place(), time(), time(), lookup()),
        1 => "futimens"(slot(), time(), time()),
        2 => "setxattr"(plain(), attribute(), 0..3, any::<bool>()),
        1 => "getxattr"(plain(), attribute()),
        1 => "removexattr"(plain(), attribute()),
        2 => "chdir"(plain()),
        1 => "fchdir"(slot()),
        2 => "getcwd"(),
        1 => "umask"(select(&[0, 0o022, 0o077][..])),
    };
    let change = (0..3, 0..3).prop_map(|(user, group)| json!(["user", user, group]));
    prop_oneof![12 => of_one_user, u32::from(has_users) => change]
}

fn compare(has_users: bool) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o777)).unwrap();
    let (folder, user) =
        (folder.path().to_str().unwrap(), if has_users { "root" } else { "nobody" });
    let code = std::fs::read_to_string(format!("{PROGRAMS}/files.py")).unwrap();
    let words = [&PYTHON, "-S", "-c", &code, user, folder];
    let mut real = std::process::Command::new(words[0]);
    let mut real =
        real.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let answers = BufReader::new(real.stdout.take().unwrap()).lines();
    let mut cluster = Cluster::new(0);
    if has_users {
        cluster.machine.set_user(N1, Credentials::new(0, 0, Vec::new()));
    }
    cluster.machine.set_root(N1, crate::machine::Base::new("/".as_ref()).unwrap(), false).unwrap();
    let program = cluster.start(N1, &words);
    let state = RefCell::new((real.stdin.take().unwrap(), answers, cluster, 0));

    let cases = std::env::var("SPLITBRAIN_CASES").map_or(40, |cases| cases.parse().unwrap());
    let rng_seed = RngSeed::Fixed(cases.into());
    let config = Config { cases, rng_seed, failure_persistence: None, ..Config::default() };
    let sequences = (prop::bool::weighted(0.8), prop::collection::vec(call(has_users), 1..60));
    let result = TestRunner::new(config).run(&sequences, |(is_in_base, calls)| {
        let (input, answers, cluster, count) = &mut *state.borrow_mut();
        *count += 1;
        let [of_kernel, base] =
            ["real", "base"].map(|name| format!("{folder}/{name}-{count}/root"));
        let fill = [&of_kernel].into_iter().chain(is_in_base.then_some(&base));
        let fill: Vec<_> = fill.collect();
        let request = json!({ "root": of_kernel, "fill": fill, "calls": calls, "is_real": true });
        writeln!(input, "{request}").unwrap();
        let expected: Value = serde_json::from_str(&answers.next().unwrap().unwrap()).unwrap();

        let before = is_in_base.then(|| content(base.as_ref()));
        let root = if is_in_base { base.clone() } else { format!("/splitbrain/data/{count}/root") };
        let (fill, calls) = (Vec::from_iter((!is_in_base).then_some(&root)), &expected["calls"]);
        let request = json!({ "root": root, "fill": fill, "calls": calls, "is_real": false });
        cluster.lines.clear();
        cluster.machine.write_input(program, format!("{request}\n").as_bytes());
        cluster.run_until(60.0, |cluster| !cluster.lines.is_empty());
        let Ok(actual) = serde_json::from_str::<Value>(&cluster.lines[0].1) else {
            cluster.run(1.0);
            panic!("{calls}: {:#?}", cluster.lines);
        };
        let [expected, actual] = [&expected, &actual].map(|it| it["results"].as_array().unwrap());
        for (expected, actual) in expected.iter().zip(actual) {
            prop_assert_eq!(expected.to_string(), actual.to_string(), "in {}", calls);
        }
        prop_assert_eq!(expected.len(), actual.len());
        prop_assert_eq!(before, is_in_base.then(|| content(base.as_ref())), "the base has changed");
        Ok(())
    });
    drop(state);
    real.wait().unwrap();
    if let Err(error) = result {
        panic!("{}", error.to_string().split("minimal failing input").next().unwrap());
    }
}

/// Describes all real files in a folder. Each change of a file changes one of its times.
fn content(path: &std::path::Path) -> Vec<String> {
    let file = path.symlink_metadata().unwrap();
    let entries = file.is_dir().then(|| path.read_dir().unwrap()).into_iter().flatten();
    let own = format!("{} {} {} {}", path.display(), file.ctime_nsec(), file.mtime(), file.mode());
    entries.flat_map(|entry| content(&entry.unwrap().path())).chain([own]).collect()
}

#[test]
fn calls_on_files_have_the_results_of_the_real_kernel() {
    compare(false);
}

#[test]
fn calls_of_several_users_have_the_results_of_the_real_kernel() {
    let setting = |name| std::fs::read_to_string(format!("/proc/sys/fs/protected_{name}")).unwrap();
    let settings = ["hardlinks", "symlinks", "regular", "fifos"].map(setting).concat();
    if std::fs::metadata("/proc/self").unwrap().uid() != 0 || settings != "1\n0\n0\n0\n" {
        return eprintln!("skipped: needs root, and of fs.protected_* only hardlinks");
    }
    compare(true);
}
