# The summary of `steps`: times, skipped checks and failures. It reads the file `times`, and then the logs.

FILENAME == logs "/times" {
    step_times = step_times sprintf("%7d s  %s\n", $2, $1)
    has_run[$1] = 1
    if ($3 != 0) failures = failures sprintf("  make %s: see %s/%s.log\n", $1, logs, $1)
    next
}

# Rust. Several steps may run the same test, and one failure counts. Other output can come before a result.
/^ +(Running|Doc-tests) / { program = $NF }
match($0, /^test .* \.\.\. /) {
    name = substr($0, 6, RLENGTH - 10)
    sub(/ - should panic$/, "", name)
    test = program SUBSEP name

    if (test in result && result[test] == "failed") next
    if ($0 !~ / \.\.\. ignored/) result[test] = "passed"
    else if (!(test in result)) result[test] = match($0, / \.\.\. ignored, /) ? substr($0, RSTART + RLENGTH) : "marked as ignored"
}
/FAILED( <[0-9.]+s>)?$/ && test != "" { result[test] = "failed" }
match($0, /<[0-9.]+s>$/) { took[name] = substr($0, RSTART + 1) + 0 }

# The panic of a test, for readers who see only the end of the output. Its thread has the name of the test.
/^thread '.*' .*panicked at / {
    thread = substr($2, 2, length($2) - 2)
    panic_lines = 6
}
/^$|^note: run with |^stack backtrace:/ { panic_lines = 0 }
panic_lines-- > 0 { panic[thread] = panic[thread] "    " substr($0, 1, 300) "\n" }

# A Rust test that lacks a tool says so and returns, and its runner calls that a pass.
match($0, /skipped in [^ ]+: /) { lacks[program, substr($0, RSTART + 11, RLENGTH - 13)] = substr($0, RSTART + RLENGTH) }

# Python.
/^[0-9.]+s call / { took[$3] = $1 + 0 }
/^(FAILED|ERROR) [^ ]+\.py/ { failures = failures "  " $2 "\n" }
match($0, /^SKIPPED \[[0-9]+\] [^ ]+ /) { skip(substr($2, 2) + 0, substr($0, RLENGTH + 1)) }
# The step `test-python` repeats the basic tests.
/^[0-9]+ [a-z]+.* in [0-9.]+s/ && !(is_step("test-python-basics") && "test-python" in has_run) {
    for (i = 2; i <= NF; i++) {
        if ($i ~ /^deselected/ && is_step("test-python")) left_out += $(i - 1)
        if ($i ~ /^passed/) passed += $(i - 1)
        if ($i ~ /^(failed|error)/) failed += $(i - 1)
    }
}

# Make.
/^skipped: / { skipped_steps = skipped_steps "  " substr($0, 10) "\n" }

END {
    for (test in result) {
        if (result[test] == "failed") {
            failed++
            name = substr(test, index(test, SUBSEP) + 1)
            failures = failures "  " name "\n" panic[name]
        } else if (test in lacks) skip(1, lacks[test])
        else if (result[test] == "passed") passed++
        else skip(1, result[test])
    }

    if (left_out > 0) skip(left_out, "slow, in Python (make test-packages)")

    printf "\nSteps, %d min %d s in all:\n%s", seconds / 60, seconds % 60, step_times
    print_slowest(20)
    print_skipped()
    if (failures != "") printf "\nFailed:\n%s", failures
    printf "\n%s: %d tests passed, %d failed, %d skipped\n", failures == "" ? "ok" : "FAILED", passed, failed, skipped
}

function is_step(target) {
    return FILENAME == logs "/" target ".log"
}

function skip(count, reason) {
    skipped += count
    skipped_for[reason] += count
}

function print_slowest(count,    name, slowest, rank) {
    for (rank = 1; rank <= count; rank++) {
        slowest = ""
        for (name in took) {
            if (slowest == "" || took[name] > took[slowest]) slowest = name
        }
        if (slowest == "") return

        if (rank == 1) print "\nSlowest tests:"
        printf "%7d s  %s\n", took[slowest], slowest
        delete took[slowest]
    }
}

function print_skipped(    reason, count, steps, i, rest, lines) {
    lines = skipped_steps
    for (reason in skipped_for) {
        count = skipped_for[reason]
        lines = lines sprintf("  %d %s: %s\n", count, count == 1 ? "test" : "tests", reason)
    }

    count = split(planned, steps)
    for (i = 1; i <= count; i++) {
        if (!(steps[i] in has_run)) rest = rest " " steps[i]
    }
    if (rest != "") lines = lines "  make" rest ": an earlier step has failed\n"

    if (lines != "") printf "\nSkipped:\n%s", lines
}
