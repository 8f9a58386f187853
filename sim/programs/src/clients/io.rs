//! The network and the clock of an included client, and the task that runs it.
//!
//! The engine polls the task whenever something has happened at its host, so futures need no waker.

use super::Included;
use super::operation::{Order, Ret, answer_line};
use crate::machine::{Connection, Machine};
use splitbrain::system::IncludedClient;
use splitbrain::{NodeId, Outcome, Purpose, Rng, Time};
use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// What a client and the engine pass to each other.
struct Mailbox {
    order: Option<Order>,
    /// The lines that the client has printed. Answers go to its standard output, and have `true`.
    lines: Vec<(bool, String)>,
    /// The earliest time that a future waits for, on the clock of the host.
    alarm: Option<Time>,
    rng: Rng,
}

/// A running client. Dropping it closes its connections.
pub(crate) struct Task {
    io: Io,
    future: Pin<Box<dyn Future<Output = ()>>>,
    /// The alarm that the machine has.
    alarm: Option<Time>,
}

impl Task {
    pub(crate) fn new(
        machine: Rc<RefCell<Machine>>,
        host: NodeId,
        client: &IncludedClient<'_>,
    ) -> Result<Task, String> {
        let rng = client.seed.stream(Purpose::User(2));
        let mailbox =
            Rc::new(RefCell::new(Mailbox { order: None, lines: Vec::new(), alarm: None, rng }));
        let io = Io {
            machine,
            host,
            servers: client.servers.as_slice().into(),
            first_server: client.first,
            mailbox,
        };
        let future = Box::pin(Included::read(client.options)?.run(io.clone(), client.timeout));
        Ok(Task { future, io, alarm: None })
    }

    /// Gives the client its next operation.
    pub(crate) fn write_line(&self, line: &str) {
        match serde_json::from_str(line) {
            Ok(order) => self.io.mailbox.borrow_mut().order = Some(order),
            Err(error) => {
                self.io.log(format!("cannot read the operation: {error}"));
                self.io.finish(Outcome::Fail("unknown operation"));
            }
        }
    }

    /// Runs the client until it waits. Returns the lines that it has printed.
    pub(crate) fn poll(&mut self) -> Vec<(bool, String)> {
        // A client never returns.
        let _ = self.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let alarm = self.io.mailbox.borrow_mut().alarm.take();
        if let Some(at) = alarm.filter(|_| alarm != self.alarm) {
            self.io.machine.borrow_mut().wake_at(self.io.host, at);
        }
        self.alarm = alarm;
        std::mem::take(&mut self.io.mailbox.borrow_mut().lines)
    }

    /// Call this when the speed of the host's clock has changed.
    pub(crate) fn forget_alarm(&mut self) {
        self.alarm = None;
    }
}

#[derive(Clone)]
pub(crate) struct Io {
    machine: Rc<RefCell<Machine>>,
    host: NodeId,
    servers: Rc<[NodeId]>,
    first_server: usize,
    mailbox: Rc<RefCell<Mailbox>>,
}

impl Io {
    pub(crate) fn servers(&self) -> usize {
        self.servers.len()
    }

    /// The position of the server at which the client starts.
    pub(crate) fn first_server(&self) -> usize {
        self.first_server
    }

    pub(crate) fn server_ip(&self, server: usize) -> IpAddr {
        splitbrain::service::ip(self.servers[server])
    }

    /// The time on the monotonic clock of the client.
    pub(crate) fn now(&self) -> Duration {
        self.machine.borrow().host_time(self.host).since(Time::ZERO)
    }

    /// Returns a number below `bound`.
    pub(crate) fn random(&self, bound: usize) -> usize {
        self.mailbox.borrow_mut().rng.index(bound)
    }

    pub(crate) fn log(&self, line: String) {
        self.mailbox.borrow_mut().lines.push((false, line));
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        let until = Time::ZERO + self.now() + duration;
        poll_fn(|_| {
            if Time::ZERO + self.now() >= until {
                return Poll::Ready(());
            }
            let alarm = &mut self.mailbox.borrow_mut().alarm;
            *alarm = Some(alarm.map_or(until, |other| other.min(until)));
            Poll::Pending
        })
        .await;
    }

    /// Returns `None` if the future has not ended in time.
    pub(crate) async fn timeout<T>(
        &self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let expiry = async {
            self.sleep(limit).await;
            None
        };
        race(async { Some(future.await) }, expiry).await
    }

    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        let connection = self.machine.borrow_mut().open(self.host, address)?;
        let stream = Stream { machine: Rc::clone(&self.machine), connection };
        poll_fn(|_| self.machine.borrow_mut().poll_connected(connection)).await.map(|()| stream)
    }

    /// Cancel-safe.
    pub(super) async fn next_order(&self) -> Order {
        poll_fn(|_| self.mailbox.borrow_mut().order.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Ends the current operation.
    pub(crate) fn finish(&self, outcome: Outcome<Ret>) {
        self.mailbox.borrow_mut().lines.push((true, answer_line(outcome)));
    }
}

/// Runs two futures until both have ended.
pub(crate) async fn join<A, B>(a: impl Future<Output = A>, b: impl Future<Output = B>) -> (A, B) {
    let (mut a, mut b) = (pin!(a), pin!(b));
    match race(async { Ok(a.as_mut().await) }, async { Err(b.as_mut().await) }).await {
        Ok(first) => (first, b.await),
        Err(second) => (a.await, second),
    }
}

/// Runs two futures until one has ended. If both can end, the first wins.
pub(crate) async fn race<T>(a: impl Future<Output = T>, b: impl Future<Output = T>) -> T {
    let (mut a, mut b) = (pin!(a), pin!(b));
    poll_fn(|context| match a.as_mut().poll(context) {
        Poll::Pending => b.as_mut().poll(context),
        ready @ Poll::Ready(_) => ready,
    })
    .await
}

/// A TCP connection. Dropping it closes it.
pub(crate) struct Stream {
    machine: Rc<RefCell<Machine>>,
    connection: Connection,
}

impl Stream {
    pub(crate) async fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let written =
                poll_fn(|_| self.machine.borrow_mut().poll_write(self.connection, bytes)).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    /// Appends what has arrived, and returns its length: 0 at the end. Cancel-safe.
    pub(crate) async fn read(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        let bytes = poll_fn(|_| self.machine.borrow_mut().poll_read(self.connection)).await?;
        into.extend_from_slice(&bytes);
        Ok(bytes.len())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.machine.borrow_mut().close(self.connection);
    }
}
