//! Creates the machine of a run, with the hosts that its scenario describes.

use super::containers::Prepared;
use super::users::User;
use crate::machine::{self, AddressPlan, Base, Machine};
use crate::quirks::Quirks;
use crate::settings::Settings;
use splitbrain::NodeId;
use splitbrain::system::{RecordFile, Setup};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// Relative paths of volumes start at `working_folder`.
pub(super) fn create(
    settings: &Settings,
    setup: &Setup<'_>,
    containers: &BTreeMap<NodeId, Prepared>,
    working_folder: &str,
) -> io::Result<Machine> {
    let (world, compute_max) = (setup.world, settings.compute_max.0);
    let config = machine::Config { hosts: setup.names.len(), world, compute_max };
    let mut machine = Machine::new(setup.seed, &config)?;
    machine.speed_up_traps();
    machine.format_disks(setup.file_system, setup.disk_bytes);
    machine.set_quirks(Quirks::draw(setup.seed, &settings.quirks));
    machine.set_start_date(setup.date_s as i64)?;
    machine.watch_certificates();
    machine.set_addresses(AddressPlan::new(&setup.addresses, setup.separated.clone()));
    for (&host, it) in containers {
        machine.set_user(host, it.user.credentials.clone());
    }
    for (&host, user) in setup.users.iter().filter(|(host, _)| !containers.contains_key(host)) {
        machine.set_user(host, User::of_machine(user).map_err(io::Error::other)?.credentials);
    }
    setup.memory_bytes.iter().for_each(|(&host, &bytes)| machine.set_memory_limit(host, bytes));
    setup.cores.iter().for_each(|(&host, &count)| machine.set_cores(host, count));
    setup.testers.iter().for_each(|&host| machine.watch_contacts(host));
    if let Some(harness) = setup.harness_host {
        for (index, name) in setup.names.iter().enumerate() {
            let (host, is_server) = (NodeId::from_index(index), index < setup.servers);
            let prepared = containers.get(&host);
            machine.set_host_name(
                host,
                prepared.and_then(|it| it.container.hostname.as_ref()).unwrap_or(name),
            )?;
            let base = prepared.map_or_else(|| Base::new(Path::new("/")), Prepared::base)?;
            machine.set_root(host, base, is_server)?;
        }
        for (host, volume) in &setup.volumes {
            let folder = Path::new(working_folder);
            let all = setup.volumes.iter().filter(|it| it.0 == *host).map(|it| &it.1);
            machine.add_volume(*host, volume, &all.collect::<Vec<_>>(), folder).map_err(
                |error| {
                    let (name, target) = (&setup.names[host.index()], &volume.target);
                    io::Error::other(format!("{name} cannot have the volume {target}: {error}"))
                },
            )?;
        }
        setup.testers.iter().try_for_each(|&host| machine.share_folder_with(host))?;
        containers.iter().try_for_each(|(&host, it)| it.finish_host(&mut machine, host))?;
        for file in RecordFile::ALL {
            machine.add_line_file(Path::new(file.path()))?;
        }
        machine.power_on(harness);
        machine.serve_dns(harness)?;
        machine.serve_http(harness)?;
        machine.use_dns(harness);
        machine.name_all_messages();
    }
    Ok(machine)
}
