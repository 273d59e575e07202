// The seed that changes from run to run.

import Glibc

/// The value of `FUZZ_SEED`, which `./test` sets and prints. Without that variable, the seed is random.
let freshSeed = unsafe getenv("FUZZ_SEED").flatMap { unsafe UInt64(String(cString: $0)) } ?? .random(in: 5...(.max))
