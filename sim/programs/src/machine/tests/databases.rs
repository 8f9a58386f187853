//! The messages of real PostgreSQL and MariaDB servers.

use super::contacts::trouble;
use super::{Cluster, N1, N2, PROGRAMS, PYTHON, is_installed, repeats};
use crate::machine::TroubleKind;

#[test]
fn postgresql_is_decoded_and_repeats() {
    if !is_installed("initdb") {
        return;
    }
    repeats(|cluster| {
        let server = cluster.start_shell(
            N2,
            "initdb --no-sync -D pg -U app && echo 'host all all all password' >> pg/pg_hba.conf &&
             echo \"alter user app password 'hunter2'\" | postgres --single -D pg postgres &&
             exec postgres -D pg -h '*' -k /tmp",
        );
        cluster.await_port(N2, 5432);
        cluster.run(1.0);
        cluster.decode_messages();
        cluster.machine.watch_contacts(N1);
        let login = "export PGHOST=n2 PGUSER=app PGDATABASE=postgres PGPASSWORD=hunter2";
        let script = format!(
            "{login}; psql -c 'create table orders (id int primary key, note text, password text)' \
             -c \"insert into orders (id, note) select n, 'order ' || n from generate_series(52, 151) n\" \
             -c \"update orders set password = 'hunter2'\" -c 'select * from orders' \
             -c 'insert into orders values (52)' -c \"create user bob password 'hunter2' 'hunter2'\"
             echo 'select note from orders where id = :id' > script
             pgbench -n -t 2 -M prepared -D id=53 -f script; pgbench -n -t 1 -M extended -D id=54 -f script"
        );
        cluster.shell(N1, &script);
        let binary = cluster.start(N1, &[&PYTHON, "-S", &format!("{PROGRAMS}/postgres.py")]);
        assert_eq!(cluster.finish(binary), [""; 0]);
        let messages = [
            "Startup user=app database=postgres",
            "Query select * from orders",
            "Done INSERT 0 100",
            "Rows (id=52, note=order 52, password=*) (id=53,",
            " more; Done SELECT 100",
            "Error 23505: duplicate key value violates unique constraint \"orders_pkey\". Key (id)=(52)",
            "Query create user bob password *",
            "Prepare select note from orders where id = $1",
            "Execute select note from orders where id = $1 with (53)",
            "Rows (note=order 53); Done SELECT 1",
            "Execute select note from orders where id = $1 with (54)",
            "as ok with (-52, NULL)",
            "Rows (id=-52, name=NULL, price=-10000.050, small=0.00001, ok=true)",
            "Terminate",
        ];
        let kinds = ["PostgreSQL query SELECT", "PostgreSQL done INSERT", "PostgreSQL error 23505"];
        cluster.assert_decoded(&messages, &kinds);
        assert_eq!(trouble(cluster, N1), None);

        let client = cluster.start_shell(N1, &format!("{login}; psql -c 'select pg_sleep(9)'"));
        cluster.run(1.0);
        cluster.machine.signal(server, libc::SIGINT);
        cluster.finish(client);
        assert_eq!(trouble(cluster, N1), Some((N2, TroubleKind::SqlState("57P01".to_owned()))));
    });
}

#[test]
fn mariadb_is_decoded() {
    if !is_installed("mariadbd") {
        return;
    }
    let mut cluster = Cluster::new(0);
    let setup = "create database shop; create table shop.orders (id int primary key, note text, password text);\n";
    cluster
        .machine
        .create_file(N2, "setup.sql".as_ref(), setup.replace("; ", ";\n").as_bytes())
        .unwrap();
    cluster.start_shell(
        N2,
        "mkdir db; exec mariadbd --no-defaults --datadir=$PWD/db --socket=$PWD/socket --skip-grant-tables \
         --skip-innodb --default-storage-engine=myisam --skip-name-resolve --init-file=$PWD/setup.sql",
    );
    cluster.await_port(N2, 3306);
    cluster.run(1.0);
    cluster.decode_messages();
    cluster.machine.watch_contacts(N1);
    let script = "echo \"insert into orders (id, note) values (52, 'order 52'), (53, null);
        update orders set password = 'hunter2'; select * from orders; insert into orders (id) values (52);
        create user bob identified by 'hunter2' 'hunter2'; do sleep(1)\" |
        mariadb --no-defaults --skip-ssl --force -h n2 -u app -phunter2 shop";
    cluster.shell(N1, script);
    let prepared = cluster.start(N1, &[&PYTHON, "-S", &format!("{PROGRAMS}/mariadb.py")]);
    assert_eq!(cluster.finish(prepared), [""; 0]);
    let messages = [
        "Greeting from ",
        "Login user=app database=shop",
        "Query select * from orders",
        "OK, changed rows: 2",
        "Rows (id=52, note=order 52, password=*) (id=53, note=NULL, password=*)",
        "Error 1062: Duplicate entry '52'",
        "Query create user bob identified by *",
        "Prepare select id, note from orders where id >= ? and ? <> ''",
        "Execute select id, note from orders where id >= ? and ? <> '' with (-7, text)",
        "with (53, text)",
        "Rows (id=52, note=order 52) (id=53, note=NULL)",
        "Rows (id=53, note=NULL)",
        "Quit",
    ];
    cluster.assert_decoded(&messages, &["MySQL query SELECT", "MySQL ok", "MySQL error 23000"]);
    assert_eq!(trouble(&mut cluster, N1), None);
    // The client waits for the greeting.
    cluster.machine.set_paused(N2, true);
    cluster.shell(N1, "mariadb --no-defaults --connect-timeout 1 -h n2");
    assert_eq!(trouble(&mut cluster, N1), Some((N2, TroubleKind::Unanswered)));
}
