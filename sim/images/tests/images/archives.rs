//! The forms of archives, their damage, and the configuration.

use std::time::Duration;

use serde_json::{Value, json};
use tar::EntryType;

use crate::build::{Files, Place, Sample, Tar, assert_fails, blob, describe, gzip, index, zstd};

fn sample() -> Sample {
    Sample::new(&["a=first", "b=second"])
}

fn tar(files: &Files) -> Vec<u8> {
    Tar::default().files(files).finish()
}

fn with(mut descriptor: Value, key: &str, value: Value) -> Value {
    descriptor[key] = value;
    descriptor
}

fn on(descriptor: Value, os: &str, architecture: &str) -> Value {
    with(descriptor, "platform", json!({"os": os, "architecture": architecture}))
}

fn labelled(descriptor: Value, label: &str) -> Value {
    with(descriptor, "annotations", json!({"org.opencontainers.image.ref.name": label}))
}

fn layout(mut files: Files, manifests: &[Value]) -> Files {
    files.push(("index.json".into(), index(manifests)));
    files
}

#[test]
fn each_form_gives_the_same_image() {
    let oci = |compress| {
        let mut files = Files::new();
        let manifest = sample().oci(&mut files, compress);
        layout(files, &[manifest])
    };
    let old = sample().docker(&[]);
    let mut new = oci(<[u8]>::to_vec);
    let list = json!([{"Config": new[2].0, "RepoTags": null, "Layers": [new[0].0, new[1].0]}]);
    new.push(("manifest.json".into(), list.to_string().into()));
    let file = |content| vec![("x".to_owned(), content)];
    let folder = oci(gzip).into_iter().map(|(name, data)| (format!("x/{name}"), data)).collect();
    for (reference, files) in [
        ("docker-archive:x", file(gzip(&old))),
        ("docker-archive:x", file(zstd(&old))),
        ("docker-archive:x", file(old)),
        ("docker-archive:x", file(tar(&new))),
        ("oci-archive:x", file(tar(&new))),
        ("oci-archive:x", file(tar(&oci(zstd)))),
        ("oci:x", folder),
    ] {
        let place = Place::new();
        for (name, content) in &files {
            place.write(name, content);
        }
        let image = place.find(reference).unwrap();
        assert_eq!((&image.id, &*describe(&image)), (&sample().id(), "a=first b=second"));
        let again = place.cache.find(reference, place.folder.path(), &mut |step| panic!("{step}"));
        assert_eq!(again.unwrap().root, image.root);
    }
}

#[test]
fn a_repeated_layer_can_be_a_link() {
    let mut files = Sample::new(&["a=1", "a=2", "a=1"]).docker_files(&[]);
    files.remove(0);
    let tar =
        Tar::default().link(EntryType::Symlink, "0/layer.tar", "../2/layer.tar").files(&files);
    assert_eq!(describe(&Place::new().load(&tar.finish()).unwrap()), "a=1");
}

#[test]
fn the_platform_is_chosen_and_attestations_are_skipped() {
    let mut files = Files::new();
    let arm = Sample::new(&["a=arm"]).with("architecture", json!("arm64"));
    let arm = on(arm.oci(&mut files, gzip), "linux", "arm64");
    let amd = on(sample().oci(&mut files, gzip), "linux", "amd64");
    let absent = on(blob(&mut Files::new(), vec![]), "linux", "amd64");
    let attestation = on(blob(&mut files, b"{}".into()), "unknown", "unknown");
    let all = [attestation.clone(), arm.clone(), amd];
    let nested = blob(&mut files, index(&all));
    let load = |manifests: &[Value]| Place::new().load(&tar(&layout(files.clone(), manifests)));
    assert_eq!(load(&[nested]).unwrap().id, sample().id());
    assert_eq!(load(&all).unwrap().id, sample().id());
    let message = "the image is for linux/arm64; expected one for linux/amd64";
    assert_fails(load(&[arm.clone(), attestation]), message);
    assert_fails(load(&[arm, absent]), message);
    let windows = sample().with("os", json!("windows")).docker(&[]);
    assert_fails(Place::new().load(&windows), "the image is for windows/amd64");
}

#[test]
fn a_name_selects_one_of_several_images() {
    let mut files = Files::new();
    let other = Sample::new(&["c=3"]);
    let first = labelled(sample().oci(&mut files, gzip), "v1");
    let second = labelled(other.oci(&mut files, gzip), "shop/api:2");
    let pinned = format!("shop/api@{}", second["digest"].as_str().unwrap());
    let place = Place::new();
    let path = place.write("x", &tar(&layout(files, &[first, second])));
    assert_eq!(place.find("oci-archive:x:v1").unwrap().id, sample().id());
    assert_eq!(place.find("oci-archive:x:@1").unwrap().id, other.id());
    assert_eq!(place.find("oci-archive:x:docker.io/shop/api:2").unwrap().id, other.id());
    assert_fails(place.find("oci-archive:x"), "add a colon and one of v1, docker.io/shop/api:2");
    assert_fails(place.find("oci-archive:x:v3"), "no such image; it has v1, docker.io/shop/api:2");
    assert!(place.find("shop/api:2").unwrap_err().is_missing());
    assert_eq!(place.cache.load(&path, &mut |_| {}).unwrap().len(), 2);
    assert_eq!(place.find("shop/api:2").unwrap().id, other.id());
    assert_eq!(place.find(&pinned).unwrap().id, other.id());
}

#[test]
fn each_kind_of_damage_has_a_message() {
    let place = Place::new();
    let changed = |change: fn(&mut Files)| {
        let mut files = sample().docker_files(&[]);
        change(&mut files);
        place.load(&tar(&files))
    };
    assert_fails(changed(|files| drop(files.remove(1))), "layer 2 of 2 is missing: the archive");
    assert_fails(changed(|files| files[1].1[512] ^= 1), "does not match its digest (in layer sha");
    assert_fails(changed(|files| files[1].1.truncate(514)), "damaged: the data ends too early");
    assert_fails(changed(|files| files[2].1.push(b' ')), ".json does not match its digest");
    assert_fails(changed(|files| files[3].1.truncate(9)), "damaged: manifest.json: EOF");
    assert_fails(changed(|files| drop(files.pop())), "expected the output of `docker save`");
    let whole = sample().docker(&[]);
    assert_fails(place.load(&whole[..1000]), "damaged: the data ends too early");
    assert_fails(place.load(&gzip(&whole)[..99]), "damaged: the data ends too early");
    assert_fails(place.load(&b"text\n".repeat(200)), "damaged: a tar header is not valid");
    assert_fails(place.load(b"\xfd7zXZ\0...."), "compressed with xz");
    assert_fails(place.find("oci:none"), "cannot read ");
    assert_eq!(place.cache.list().unwrap(), []);
    assert_eq!(describe(&place.load(&whole).unwrap()), "a=first b=second");
}

#[test]
fn a_damaged_archive_never_gives_a_wrong_image() {
    let whole = sample().docker(&[]);
    for position in (0..whole.len()).step_by(53) {
        let mut flipped = whole.clone();
        flipped[position] ^= 0x11;
        for archive in [&flipped, &whole[..position]] {
            match Place::new().load(archive) {
                Ok(image) => assert_eq!(describe(&image), "a=first b=second"),
                Err(error) => assert!(!error.to_string().contains(char::is_control)),
            }
        }
    }
}

#[test]
fn the_configuration_is_read() {
    let config = |settings| {
        Place::new().load(&sample().with("config", settings).docker(&[])).unwrap().config
    };
    let full = config(json!({
        "Entrypoint": ["start"], "Cmd": ["db", "-v"], "Env": ["B=1", "A=x=y", "B=2"],
        "User": "db:db", "WorkingDir": "/srv", "Volumes": {"/data": {}}, "StopSignal": "SIGINT",
        "ExposedPorts": {"81/tcp": {}, "53/udp": {}, "80-82/tcp": {}, "9": {}},
        "Shell": ["bash", "-ec"],
        "Healthcheck": {"Test": ["CMD-SHELL", "a b"], "Interval": 2_000_000, "Timeout": 0, "Retries": 5},
    }));
    assert_eq!(
        [full.entrypoint, full.command, full.volumes],
        [&["start"][..], &["db", "-v"], &["/data"]]
    );
    assert_eq!(full.variables, [("B".into(), "2".into()), ("A".into(), "x=y".into())]);
    let texts = [full.user, full.working_dir, full.stop_signal];
    assert_eq!(texts.map(Option::unwrap), ["db:db", "/srv", "SIGINT"]);
    assert_eq!(full.ports, [9, 80, 81, 82]);
    let check = full.health_check.unwrap();
    assert_eq!(check.test, ["bash", "-ec", "a b"]);
    let interval = Some(Duration::from_millis(2));
    assert_eq!((check.interval, check.timeout, check.retries), (interval, None, Some(5)));

    let test = |test| config(json!({"Healthcheck": {"Test": test}})).health_check.map(|c| c.test);
    assert_eq!(test(json!(["CMD", "a", "b"])).unwrap(), ["a", "b"]);
    assert_eq!(test(json!(["CMD-SHELL", "a"])).unwrap(), ["/bin/sh", "-c", "a"]);
    assert_eq!(test(json!(["NONE"])), None);
    assert_eq!(config(json!({"Cmd": null, "User": "", "Volumes": null})), config(Value::Null));
}
