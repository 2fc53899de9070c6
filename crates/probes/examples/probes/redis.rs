//! A lock in Redis: `BLPOP` takes the only element of a list, and `LPUSH` gives it back.

use crate::{Result, run_all};
use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    time::Instant,
};

/// Lets each client take the lock `count` times. The element counts the grants.
pub(crate) fn run(nodes: u32, count: u32, address: &str) -> Result<String> {
    let mut clients = (0..nodes).map(|_| Client::connect(address)).collect::<Result<Vec<_>>>()?;
    clients[0].unlock(0)?;

    let started = Instant::now();
    run_all(&mut clients, |client| {
        for _ in 0..count {
            let grants = client.lock()?;
            client.unlock(grants + 1)?;
        }
        Ok(())
    });
    let rate = f64::from(nodes * count) / started.elapsed().as_secs_f64();

    if clients[0].lock()? != nodes * count {
        return Err("two clients have had the lock at once".into());
    }
    Ok(format!(r#"{{"rate":{rate}}}"#))
}

struct Client {
    stream: BufReader<TcpStream>,
    line: String,
}

impl Client {
    fn connect(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), line: String::new() })
    }

    fn lock(&mut self) -> Result<u32> {
        // The answer is an array of the key and the element, each after its length.
        Ok(self.call("BLPOP lock 0\r\n", 5)?.parse()?)
    }

    fn unlock(&mut self, grants: u32) -> Result<()> {
        self.call(&format!("LPUSH lock {grants}\r\n"), 1).map(drop)
    }

    /// Sends a command whose answer has this number of lines, and returns the last one.
    fn call(&mut self, command: &str, lines: usize) -> Result<&str> {
        self.stream.get_mut().write_all(command.as_bytes())?;

        for _ in 0..lines {
            self.line.clear();
            if self.stream.read_line(&mut self.line)? == 0 || self.line.starts_with('-') {
                return Err(format!("Redis has answered {:?}", self.line).into());
            }
        }
        Ok(self.line.trim_end())
    }
}
