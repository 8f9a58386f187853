//! The network and the clock of an included client, and the task that runs it.
//!
//! The engine polls the task whenever something has happened at its host, so futures need no waker.
//!
//! A future cannot be cloned. But it depends only on its inputs, so a new one reaches the same state
//! if it gets the [`Past`] of another.

use super::Included;
use super::operation::{Order, Ret, answer_line};
use crate::machine::{Connection, Machine};
use splitbrain::system::IncludedClient;
use splitbrain::{NodeId, Outcome, Purpose, Rng, Time};
use std::any::Any;
use std::cell::{Cell, RefCell};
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

/// What the engine does with a task.
#[derive(Clone)]
enum Step {
    Line(Rc<str>),
    Poll,
}

/// All that a task has got so far.
#[derive(Clone)]
pub(crate) struct Past {
    client: IncludedClient,
    steps: Vec<Step>,
    answers: Vec<Rc<dyn Any>>,
    alarm: Option<Time>,
}

/// The way of a client to its machine.
struct Link {
    machine: Rc<RefCell<Machine>>,
    /// The answers so far, if the task can be copied.
    answers: RefCell<Option<Vec<Rc<dyn Any>>>>,
    /// How many of them the client has got. Only a copy that catches up lags behind.
    given: Cell<usize>,
}

impl Link {
    fn ask<T: Clone + 'static>(&self, question: impl FnOnce(&mut Machine) -> T) -> T {
        let mut answers = self.answers.borrow_mut();
        let known =
            answers.as_ref().and_then(|all| all.get(self.given.replace(self.given.get() + 1)));
        if let Some(known) = known {
            return known.downcast_ref::<T>().expect("a copy asks the same questions").clone();
        }
        let answer = question(&mut self.machine.borrow_mut());
        answers.iter_mut().for_each(|all| all.push(Rc::new(answer.clone())));
        answer
    }

    /// An [`io::Error`] cannot be cloned, but its number can.
    fn poll<T: Clone + 'static>(
        &self,
        question: impl FnOnce(&mut Machine) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let answer = self.ask(|it| question(it).map_err(|error| error.raw_os_error()));
        answer.map_err(|errno| io::Error::from_raw_os_error(errno.unwrap_or(libc::EIO)))
    }
}

/// A running client. Dropping it closes its connections.
pub(crate) struct Task {
    io: Io,
    future: Pin<Box<dyn Future<Output = ()>>>,
    client: IncludedClient,
    /// `None` unless the task can be copied.
    steps: Option<Vec<Step>>,
    /// The alarm that the machine has.
    alarm: Option<Time>,
}

impl Task {
    pub(crate) fn new(
        machine: Rc<RefCell<Machine>>,
        host: NodeId,
        client: &IncludedClient,
        is_copied: bool,
    ) -> Result<Task, String> {
        let rng = client.seed.stream(Purpose::User(2));
        let mailbox =
            Rc::new(RefCell::new(Mailbox { order: None, lines: Vec::new(), alarm: None, rng }));
        let answers = RefCell::new(is_copied.then(Vec::new));
        let io = Io {
            link: Rc::new(Link { machine, answers, given: Cell::new(0) }),
            host,
            servers: client.servers.as_slice().into(),
            first_server: client.first,
            mailbox,
        };
        let future = Box::pin(Included::read(&client.options)?.run(io.clone(), client.timeout));
        Ok(Task {
            future,
            io,
            client: client.clone(),
            steps: is_copied.then(Vec::new),
            alarm: None,
        })
    }

    /// `None` unless the task can be copied.
    pub(crate) fn past(&self) -> Option<Past> {
        let (steps, answers) = self.steps.clone().zip(self.io.link.answers.borrow().clone())?;
        Some(Past { client: self.client.clone(), steps, answers, alarm: self.alarm })
    }

    /// Returns the copy of a task, for the copy of its machine.
    pub(crate) fn with_past(
        machine: Rc<RefCell<Machine>>,
        host: NodeId,
        past: Past,
    ) -> Option<Task> {
        let mut task = Task::new(machine, host, &past.client, true).ok()?;
        task.io.link.answers.replace(Some(past.answers));
        for step in past.steps {
            match step {
                Step::Line(line) => task.write_line(&line),
                Step::Poll => _ = task.advance(),
            }
        }
        task.alarm = past.alarm;
        Some(task)
    }

    /// Gives the client its next operation.
    pub(crate) fn write_line(&mut self, line: &str) {
        self.steps.iter_mut().for_each(|steps| steps.push(Step::Line(line.into())));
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
        let (alarm, lines) = self.advance();
        if let Some(at) = alarm.filter(|_| alarm != self.alarm) {
            self.io.link.machine.borrow_mut().wake_at(self.io.host, at);
        }
        self.alarm = alarm;
        lines
    }

    /// Returns the time that the client waits for, and its lines.
    fn advance(&mut self) -> (Option<Time>, Vec<(bool, String)>) {
        self.steps.iter_mut().for_each(|steps| steps.push(Step::Poll));
        // A client never returns.
        let _ = self.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let mut mailbox = self.io.mailbox.borrow_mut();
        (mailbox.alarm.take(), std::mem::take(&mut mailbox.lines))
    }

    /// Call this when the speed of the host's clock has changed.
    pub(crate) fn forget_alarm(&mut self) {
        self.alarm = None;
    }
}

#[derive(Clone)]
pub(crate) struct Io {
    link: Rc<Link>,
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
        self.link.machine.borrow().address_of(self.servers[server])
    }

    /// The time on the monotonic clock of the client.
    pub(crate) fn now(&self) -> Duration {
        self.link.ask(|it| it.host_time(self.host)).since(Time::ZERO)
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
        let connection =
            poll_fn(|_| self.link.poll(|it| it.open(self.host, address).into())).await?;
        let stream = Stream { link: Rc::clone(&self.link), connection };
        poll_fn(|_| self.link.poll(|it| it.poll_connected(connection))).await.map(|()| stream)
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
    link: Rc<Link>,
    connection: Connection,
}

impl Stream {
    pub(crate) async fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let written =
                poll_fn(|_| self.link.poll(|it| it.poll_write(self.connection, bytes))).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    /// Appends what has arrived, and returns its length: 0 at the end. Cancel-safe.
    pub(crate) async fn read(&mut self, into: &mut Vec<u8>) -> io::Result<usize> {
        let bytes = poll_fn(|_| self.link.poll(|it| it.poll_read(self.connection))).await?;
        into.extend_from_slice(&bytes);
        Ok(bytes.len())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.link.ask(|it| it.close(self.connection));
    }
}
