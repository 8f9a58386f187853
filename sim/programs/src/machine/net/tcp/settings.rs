//! The options of a connection. The defaults are those of Linux, from tcp(7).

use std::time::Duration;

/// The size of a buffer as `getsockopt` shows it. It starts with `min_bytes`, and grows on demand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BufferSize {
    pub(crate) min_bytes: usize,
    pub(crate) max_bytes: usize,
}

impl BufferSize {
    pub(crate) const fn fixed(bytes: usize) -> BufferSize {
        BufferSize { min_bytes: bytes, max_bytes: bytes }
    }

    pub(super) fn limit(self, bytes: usize) -> usize {
        bytes.max(self.min_bytes).min(self.max_bytes)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct KeepAlive {
    pub(crate) idle: Duration,
    pub(crate) interval: Duration,
    pub(crate) probes: u32,
}

/// When a connection holds back less than a full segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delay {
    Never,
    /// Nagle's algorithm: while an earlier small segment is not acknowledged.
    Nagle,
    /// For up to 200 ms.
    Cork,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) send_buffer: BufferSize,
    pub(crate) receive_buffer: BufferSize,
    pub(crate) window_bytes_max: usize,
    pub(crate) segment_bytes: usize,
    pub(crate) delay: Delay,
    /// Writes wait while this many bytes are not sent.
    pub(crate) unsent_bytes_max: usize,
    /// The connection is readable from this many bytes on.
    pub(crate) low_water_bytes: usize,
    pub(crate) is_urgent_inline: bool,
    pub(crate) keep_alive: Option<KeepAlive>,
    pub(crate) user_timeout: Option<Duration>,
    /// How often a `SYN` or its answer is repeated.
    pub(crate) syn_retries: u32,
    /// How long a closed socket waits for the `FIN` of its peer. `None` resets the connection.
    pub(crate) fin_timeout: Option<Duration>,
}

impl Settings {
    /// For Ethernet with IPv4 and timestamps. The send buffer is what Linux makes of `tcp_wmem`
    /// when the connection is established.
    pub(crate) const DEFAULT: Settings = Settings {
        send_buffer: BufferSize { min_bytes: 87_040, max_bytes: 4 << 20 },
        receive_buffer: BufferSize { min_bytes: 128 << 10, max_bytes: 6 << 20 },
        window_bytes_max: usize::MAX,
        segment_bytes: 1448,
        delay: Delay::Nagle,
        unsent_bytes_max: usize::MAX,
        low_water_bytes: 1,
        is_urgent_inline: false,
        keep_alive: None,
        user_timeout: None,
        syn_retries: 6,
        fin_timeout: Some(Duration::from_mins(1)),
    };
}
