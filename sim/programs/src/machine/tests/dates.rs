//! The date of a run, and certificates that do not fit it.

use super::{N1, N2, is_installed, repeats};
use crate::machine::Certificate;
use crate::machine::certificates::validities;
use proptest::prelude::*;

/// 2049-12-31T00:00:00Z. Certificates write the next year in another form.
const START_S: i64 = 2_524_521_600;

#[test]
fn the_owner_sets_the_date() {
    repeats(|cluster| {
        assert!(
            cluster.machine.set_start_date(0).is_err()
                && cluster.machine.set_start_date(i64::MAX).is_err()
        );
        cluster.machine.set_start_date(1_000_000_000).unwrap();
        cluster.machine.set_start_date(START_S).unwrap();
        let script = "sleep 2; date -u +%FT%T; touch a; date -ur a +%FT%T; grep btime /proc/stat";
        let expected = ["2049-12-31T00:00:02", "2049-12-31T00:00:02", "btime 2524421600"];
        assert_eq!(cluster.shell(N1, script), expected);
        assert!(cluster.machine.set_start_date(START_S).is_err());
    });
}

#[test]
fn a_certificate_outside_of_its_time_is_reported() {
    if !is_installed("openssl") || !is_installed("curl") {
        return;
    }
    let (hour_ns, day_s) = (3_600_000_000_000, 86_400);
    repeats(|cluster| {
        cluster.machine.set_start_date(START_S).unwrap();
        cluster.machine.watch_certificates();
        for host in [N1, N2] {
            cluster.machine.share_folder_with(host).unwrap();
        }
        cluster.start_shell(
            N2,
            "cd ../shared; openssl req -x509 -newkey ed25519 -nodes -subj /CN=n2 -days 2 -keyout key -out cert
             openssl x509 -in cert -outform der -out der; exec openssl s_server -key key -cert cert -www",
        );
        cluster.await_port(N2, 4433);
        let fetch =
            "curl -sS -o /dev/null --cacert /splitbrain/shared/cert https://n2:4433 2>&1 | head -1";
        assert_eq!(cluster.shell(N1, fetch), [""; 0]);
        assert_eq!(cluster.machine.invalid_certificates(), []);

        let certificate = |host, name: &str| Certificate {
            host,
            path: format!("/splitbrain/shared/{name}").into(),
            not_before_s: START_S,
            not_after_s: START_S + 2 * day_s,
        };
        cluster.machine.change_clock(N1, |clock| clock.jump(-hour_ns));
        assert!(cluster.shell(N1, fetch)[0].contains("not yet valid"));
        // The authorities of the system have expired, too.
        cluster
            .shell(N1, "cat ../shared/der /etc/ssl/certs/*.crt /etc/ssl/certs/A*.pem > /dev/null");
        cluster.machine.change_clock(N2, |clock| clock.jump(49 * hour_ns));
        let expected = [
            (certificate(N1, "cert"), START_S - 3_600),
            (certificate(N1, "der"), START_S - 3_600),
            (certificate(N2, "cert"), START_S + 49 * 3_600),
        ];
        assert_eq!(cluster.machine.invalid_certificates(), expected);
    });
}

/// The fields of a certificate up to its times.
fn certificate(times: [&str; 2]) -> Vec<u8> {
    let element = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let times =
        times.map(|time| element(if time.len() == 13 { 0x17 } else { 0x18 }, time.as_bytes()));
    let fields = [&[2, 1, 0x80, 0x30, 0, 0x30, 0][..], &element(0x30, &times.concat())].concat();
    element(0x30, &element(0x30, &fields))
}

#[test]
fn times_count_from_1970() {
    assert_eq!(validities(&certificate(["691231235959Z", "240229120000Z"])), [(-1, 1_709_208_000)]);
    let expected = (4_107_542_400, 253_402_300_799);
    assert_eq!(validities(&certificate(["21000301000000Z", "99991231235959Z"])), [expected]);
}

proptest! {
    #[test]
    fn a_damaged_certificate_has_at_most_one_validity(at in 0..45_usize, byte: u8, length in 0..60_usize) {
        let mut bytes = certificate(["260101000000Z", "20500101000000Z"]);
        bytes[at] = byte;
        bytes.truncate(length);
        prop_assert!(validities(&bytes).len() <= 1);
    }
}
