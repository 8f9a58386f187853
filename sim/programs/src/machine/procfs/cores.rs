//! The files that describe the cores of a host. They are one package, without hyperthreads.

use std::fmt::Write as _;

const FOLDER: &str = "/sys/devices/system/cpu";

/// A set of cores. The lowest bit is core 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CoreSet(pub(crate) u64);

impl Default for CoreSet {
    fn default() -> CoreSet {
        CoreSet(1)
    }
}

impl CoreSet {
    /// The first 1 to 64 cores.
    pub(crate) fn first(count: usize) -> CoreSet {
        CoreSet(u64::MAX >> (64 - count.clamp(1, 64)))
    }

    pub(super) fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// The list format of `cpuset(7)`: `0-2,5`.
    pub(super) fn list(self) -> String {
        let (mut rest, mut ranges) = (self.0, Vec::new());
        while rest != 0 {
            let first = rest.trailing_zeros();
            let last = first + (rest >> first).trailing_ones() - 1;
            ranges.push(if first == last { first.to_string() } else { format!("{first}-{last}") });
            rest &= (u64::MAX << last) << 1;
        }
        ranges.join(",")
    }

    /// The mask format of `cpuset(7)`, with as many digits as the cores of the host need.
    pub(super) fn mask(self, host: CoreSet) -> String {
        let digits = |bits: u32| bits.div_ceil(4) as usize;
        match host.count() {
            count @ ..=32 => format!("{:01$x}", self.0, digits(count)),
            count => format!("{:02$x},{:08x}", self.0 >> 32, self.0 as u32, digits(count - 32)),
        }
    }

    /// The files of a host with these cores, each with its path.
    pub(crate) fn files(self) -> Vec<(String, String)> {
        let (count, all) = (self.count(), format!("{}\n", self.list()));
        let mut files = Vec::new();
        let mut add =
            |name: &str, text: &str| files.push((format!("{FOLDER}/{name}"), text.into()));
        for name in ["online", "possible", "present"] {
            add(name, &all);
        }
        let mut info = String::new();
        for core in 0..count {
            let own = format!("{core}\n");
            let topology = [
                ("core_id", &*own),
                ("core_siblings_list", &all),
                ("physical_package_id", "0\n"),
                ("thread_siblings_list", &own),
            ];
            for (name, text) in topology {
                add(&format!("cpu{core}/topology/{name}"), text);
            }
            let _ = write!(
                info,
                "processor\t: {core}\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\nphysical id\t: 0\n\
                 siblings\t: {count}\ncore id\t\t: {core}\ncpu cores\t: {count}\n\n"
            );
        }
        files.push(("/proc/cpuinfo".to_owned(), info));
        files
    }
}

#[cfg(test)]
mod tests {
    use super::CoreSet;

    #[test]
    fn sets_have_the_formats_of_linux() {
        let shown = |bits, cores| (CoreSet(bits).list(), CoreSet(bits).mask(CoreSet::first(cores)));
        assert_eq!(shown(1, 1), ("0".into(), "1".into()));
        assert_eq!(shown(0b10_0111, 12), ("0-2,5".into(), "027".into()));
        assert_eq!(shown(1 << 32, 33), ("32".into(), "1,00000000".into()));
        assert_eq!(shown(u64::MAX, 64), ("0-63".into(), "ffffffff,ffffffff".into()));
    }
}
