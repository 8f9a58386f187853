//! Docker and Podman: scripts that answer like them, and the real Docker.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::build::{Place, Sample, assert_fails, describe, digest};

/// Writes a script for the engine. Another process writes it, since Linux does not run a file that
/// a child of a parallel test still has open for writing.
fn engine(place: &Place, name: &str, body: &str) -> PathBuf {
    let text = place.write("text", format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{body}\n").as_bytes());
    let script = text.with_file_name(name);
    assert!(Command::new("install").args([&text, &script]).status().unwrap().success());
    script
}

fn serve(place: &mut Place, id: &str, sample: &Sample) {
    place.write("saved", &sample.docker(&[]));
    let body =
        format!("case $1 in image) echo {id} linux amd64;; save) cat saved && rm saved;; esac");
    let engines = [Path::new("/no/such/docker"), &engine(place, "podman", &body)];
    place.cache = place.cache.clone().with_engines(&engines);
}

#[test]
fn a_rebuilt_image_is_noticed_and_then_needs_no_engine() {
    let mut place = Place::new();
    let (old, new) = (Sample::new(&["a=old"]), Sample::new(&["a=new"]));
    serve(&mut place, &old.id(), &old);
    assert_eq!(describe(&place.find("app").unwrap()), "a=old");
    // Podman prints an ID without its prefix.
    serve(&mut place, &new.id()[7..], &new);
    assert_eq!(describe(&place.find("app").unwrap()), "a=new");
    place.cache = place.cache.clone().with_engines(&[]);
    assert_eq!(place.find("app:latest").unwrap().id, new.id());
    assert_eq!(place.find(&old.id()).unwrap().id, old.id());
}

#[test]
fn an_image_is_saved_once_even_if_the_engine_has_another_id_for_it() {
    let mut place = Place::new();
    let sample = Sample::new(&["a=1"]);
    serve(&mut place, &digest(b"an index in containerd"), &sample);
    for _ in 0..2 {
        assert_eq!(place.find("app").unwrap().id, sample.id());
    }
}

#[test]
fn the_failures_of_an_engine_are_told_apart() {
    let place = Place::new();
    let find = |engine: &Path| {
        place.cache.clone().with_engines(&[engine]).find("app", Path::new(""), &mut |_| {})
    };
    assert_fails(find(Path::new("/no/such/docker")), "`/no/such/docker` is not installed");
    assert_fails(find(&place.write("plain", b"")), "is not installed for this user");
    for (stderr, message, is_running) in [
        ("Error response from daemon: No such image: app:latest", "has no such image", true),
        ("Error: app: image not known", "has no such image", true),
        ("Cannot connect to the Docker daemon at unix:///x", "may not be running", false),
        ("permission denied while trying to connect to the Docker", "has no permission", false),
        ("out of luck", "failed: out of luck", false),
    ] {
        let error =
            find(&engine(&place, "e", &format!("echo '{stderr}' >&2; exit 1"))).unwrap_err();
        assert!(error.is_missing() && error.to_string().contains(message), "{error}");
        assert_eq!(error.running_engine().is_some(), is_running);
    }
    let id = digest(b"");
    assert_fails(find(&engine(&place, "e", &format!("echo {id} linux arm64"))), "for linux/arm64");
    let body = format!("[ $1 = image ] && echo {id} linux amd64 && exit; echo broken >&2; exit 1");
    assert_fails(find(&engine(&place, "e", &body)), "save` failed: broken");
}

#[test]
fn the_real_docker_merges_layers_in_the_same_way() {
    let docker = |arguments: &[&str]| {
        let output = Command::new("docker").args(arguments).output().ok()?;
        output.status.success().then_some(output.stdout)
    };
    if docker(&["version"]).is_none() {
        assert!(std::env::var_os("SPLITBRAIN_ALL_TESTS").is_none(), "Docker is not running");
        eprintln!("skipped: Docker is not running");
        return;
    }
    let mut place = Place::new();
    place.cache = place.cache.clone().with_engines(&[Path::new("docker")]);
    let name = format!("splitbrain-test/layers:{}", std::process::id());
    let lower = "t/ t/a/ t/a/x=1 t/b=1 t/c=>t/b t/d=1 t/l->a";
    let sample = Sample::new(&[lower, "t/ t/a/ t/a/.wh..wh..opq t/a/y=2 t/.wh.d t/l/"])
        .with("config", serde_json::json!({"Cmd": [name]}));
    let archive = place.write("x", &sample.docker(&[&name]));
    docker(&["load", "--input", archive.to_str().unwrap()]).unwrap();
    let found = place.find(&name);
    let container = String::from_utf8(docker(&["create", &name]).unwrap()).unwrap();
    let copied = docker(&["cp", &format!("{}:/t", container.trim()), "-"]);
    docker(&["rm", container.trim()]).unwrap();
    docker(&["rmi", &name]).unwrap();
    fs::remove_file(archive).unwrap();

    let image = found.unwrap();
    assert_eq!(image.id, sample.id());
    assert_eq!(describe(&image), "t/ t/a/ t/a/y=2 t/b=1 t/c=1 t/l/");
    let merged_by_docker = place.load(&Sample::of(vec![copied.unwrap()]).docker(&[])).unwrap();
    assert_eq!(describe(&image), describe(&merged_by_docker));
    assert_eq!(place.find(&name).unwrap().id, image.id);
    assert_eq!(place.find("splitbrain-test/none").unwrap_err().running_engine(), Some("docker"));
}
