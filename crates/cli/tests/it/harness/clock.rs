//! Gives a process a wrong clock.

use super::{Dir, is_available};
use std::time::Duration;

/// A preloaded library that sets the clock of a process ahead while the file `$AHEAD` exists.
const LIBRARY: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now), error = errno;
    if (clock == CLOCK_REALTIME && !access(getenv("AHEAD"), F_OK)) now->tv_sec += SECONDS;
    errno = error;
    return failed;
}
"#;

/// Returns the variables for a process whose clock is ahead by this time. The second one names the file that switches
/// the fault on. None without a C compiler.
pub(crate) fn ahead(dir: &Dir, time: Duration) -> Option<[(&'static str, &'static str); 2]> {
    if !is_available("a C compiler", "cc --version") {
        return None;
    }

    dir.write("ahead.c", LIBRARY);
    dir.shell(&format!("cc -shared -fPIC -DSECONDS={} -o ahead.so ahead.c", time.as_secs()));
    Some([("LD_PRELOAD", "./ahead.so"), ("AHEAD", "ahead.so")])
}
