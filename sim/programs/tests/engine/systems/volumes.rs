//! Services name the folders that are durable, shared or real.

use super::{WEB, assert_contains, run, try_load};
use std::fs;

#[test]
fn each_kind_of_volume_meets_faults_in_its_own_way() {
    let real = tempfile::tempdir().unwrap();
    let real = real.path();
    let script = "
        folders='/srv/own /srv/named /srv/shared /srv/memory LAYER'
        echo has: $(for it in $folders; do cat $it/lost $it/synced; done 2>/dev/null).
        for it in $folders; do echo -n \"${it##*/} \" > $it/synced; done
        sync /srv/own /srv/own/synced /srv/named /srv/named/synced
        for it in $folders; do echo -n '+' > $it/lost; done
        echo -n real > /srv/deep/real/synced; touch /srv/fixed/new; sleep 99";
    fs::create_dir(real.join("layer")).unwrap();
    fs::write(real.join("run"), script.replace("LAYER", &format!("{}/layer", real.display())))
        .unwrap();
    let tables = format!(
        "[services.a]\ncommand = 'sh {0}/run'\ntmpfs = '/srv/memory'\n\
         volumes = ['/srv/own', 'mine:/srv/named', 'all:/srv/shared', '{0}/out:/srv/deep/real', '{0}:/srv/fixed:ro']\n\
         [drivers.b]\ncommand = 'sleep 1; echo sees $(cat /mnt/all/synced)'\nvolumes = ['all:/mnt/all']\n\
         [[nemesis]]\nfault = 'crash'\nvictims = 'a'\nat = '2s'\nlasting = '100ms'\nunsynced = 'lost'\n\
         [[nemesis]]\nfault = 'wipe'\nvictims = 'a'\nat = '4s'\nlasting = '100ms'\n[budget]\ndisks = 1",
        real.display()
    );
    run(&tables).valid().logs(&[
        "sees shared",
        "/srv/own/lost",
        "has: own named +shared +layer .",
        "Read-only file system",
        "has: +shared .",
    ]);
    assert_eq!(fs::read_to_string(real.join("out/synced")).unwrap(), "real");
    assert_eq!(real.join("layer").read_dir().unwrap().count(), 0);
}

#[test]
fn a_volume_starts_with_the_files_of_the_machine() {
    let real = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::create_dir(real.path().join("inner")).unwrap();
    fs::write(real.path().join("inner/file"), "copied").unwrap();
    let service = |name: &str, option: &str| {
        format!(
            "[services.{name}]\nvolumes = ['{0}{option}']\nworking_dir = '{0}'\n\
             command = 'sleep 1.5; echo {name} has $(cat inner/file 2>/dev/null).; rm -rf inner; sleep 9'\n",
            real.path().display()
        )
    };
    let wipe = "[[nemesis]]\nfault = 'wipe'\nvictims = 'a'\nat = '2s'\nlasting = '100ms'\n[budget]\ndisks = 1";
    let run = run(&format!("{}{}{wipe}", service("a", ""), service("b", ":nocopy")));
    run.valid().logs(&["a has copied.", "a has copied."]).logs(&["b has ."]);
    assert!(real.path().join("inner/file").exists());
}

#[test]
fn a_wrong_volume_is_named_with_its_line() {
    for (key, expected) in [
        ("volumes = ['data']", "`data`: expected an absolute path"),
        ("volumes = ['/a/../b']", "expected an absolute path"),
        ("volumes = ['a b:/a']", "expected a name of letters"),
        ("volumes = ['/:/a']", "not all of it"),
        ("volumes = ['./a:/a:nocopy']", "expected the option `ro` or `rw`"),
        ("volumes = ['/a:z']", "expected the options"),
        ("volumes = ['a:/a:ro:rw']", "expected TARGET, NAME:TARGET or"),
        ("volumes = ['/proc/a']", "Splitbrain provides /proc"),
        ("volumes = ['{data}/a']", "without placeholders"),
        ("volumes = ['/a', 'b://a/']", "another entry has this folder"),
        ("volumes = ['a:/a', 'a:/b']", "another entry has this name"),
        ("tmpfs = '/a:size=1m'", "expected a path without options"),
    ] {
        let error = try_load(&format!("{WEB}{key}")).err().unwrap_or_default();
        assert_contains(&error, &format!("5: services.web.{}: ", &key[..key.find(' ').unwrap()]));
        assert_contains(&error, expected);
    }
}
