//! An echo service over QUIC.
//!
//!   quic serve FOLDER   echoes each stream; the folder has `cert.der` and `key.der`
//!   quic once FOLDER    makes one transfer, and fails if it does not end
//!   quic loop FOLDER    makes transfers forever, and only fails if an echo is wrong

use quinn::rustls::RootCertStore;
use quinn::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use quinn::{ClientConfig, Endpoint, ServerConfig};
use std::net::ToSocketAddrs as _;
use std::sync::Arc;
use std::time::Duration;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const TRANSFER_BYTES: usize = 200_000;

async fn echo(incoming: quinn::Incoming) -> Result<()> {
    let connection = incoming.await?;
    let (mut writer, mut reader) = connection.accept_bi().await?;
    writer.write_all(&reader.read_to_end(TRANSFER_BYTES).await?).await?;
    writer.finish()?;
    connection.closed().await;
    Ok(())
}

async fn transfer(endpoint: &Endpoint, number: usize) -> Result<()> {
    let server = "echo:4433".to_socket_addrs()?.next().ok_or("no address")?;
    let connection = endpoint.connect(server, "echo")?.await?;
    let (mut writer, mut reader) = connection.open_bi().await?;
    let bytes: Vec<u8> = (number..number + TRANSFER_BYTES).map(|it| (it % 251) as u8).collect();
    writer.write_all(&bytes).await?;
    writer.finish()?;
    assert!(reader.read_to_end(TRANSFER_BYTES).await? == bytes, "the echo is wrong");
    let sent = connection.stats().udp_tx;
    println!("transfer {number}: {} datagrams in {} calls", sent.datagrams, sent.ios);
    Ok(())
}

async fn run(mode: &str, folder: &str) -> Result<()> {
    let certificate = CertificateDer::from(std::fs::read(format!("{folder}/cert.der"))?);
    if mode == "serve" {
        let key = PrivatePkcs8KeyDer::from(std::fs::read(format!("{folder}/key.der"))?);
        let config = ServerConfig::with_single_cert(vec![certificate], key.into())?;
        let endpoint = Endpoint::server(config, "[::]:4433".parse()?)?;
        while let Some(incoming) = endpoint.accept().await {
            tokio::spawn(echo(incoming));
        }
        return Ok(());
    }
    let mut roots = RootCertStore::empty();
    roots.add(certificate)?;
    let mut endpoint = Endpoint::client("0.0.0.0:0".parse()?)?;
    endpoint.set_default_client_config(ClientConfig::with_root_certificates(Arc::new(roots))?);
    for number in 0.. {
        let result =
            tokio::time::timeout(Duration::from_secs(5), transfer(&endpoint, number)).await;
        match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            result if mode == "once" => return result,
            Err(error) => println!("transfer {number} has failed: {error}"),
            Ok(()) => {}
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, mode, folder] = &arguments[..] else {
        return Err("expected `serve`, `once` or `loop`, and a folder".into());
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run(mode, folder))
}
