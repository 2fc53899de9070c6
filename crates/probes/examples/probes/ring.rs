//! Passes a token of 16 bytes around a ring, with one blocking read and one write per hand-off.

use crate::{Result, connection, run_all};
use std::{
    io::{Read as _, Write as _},
    iter,
    time::Instant,
};

/// Lets each node have the token `count` times. The token counts its hand-offs.
pub(crate) fn run(nodes: u32, count: u32) -> Result<String> {
    let (mut outputs, inputs): (Vec<_>, Vec<_>) =
        (0..nodes).map(|_| connection()).collect::<std::io::Result<_>>()?;
    outputs[0].write_all(&0_u128.to_le_bytes())?;
    outputs.rotate_left(1);
    let mut ring: Vec<_> = (0..nodes).zip(iter::zip(inputs, outputs)).collect();

    let started = Instant::now();
    run_all(&mut ring, |(me, (input, output))| {
        let mut token = [0; 16];
        for round in 0..count {
            input.read_exact(&mut token)?;

            let hops = u128::from_le_bytes(token);
            if hops != u128::from(round * nodes + *me) {
                return Err("the token has skipped a node".into());
            }
            output.write_all(&(hops + 1).to_le_bytes())?;
        }
        Ok(())
    });

    let rate = f64::from(nodes * count) / started.elapsed().as_secs_f64();
    Ok(format!(r#"{{"rate":{rate}}}"#))
}
