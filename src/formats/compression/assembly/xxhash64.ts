// XXH64 with seed 0, the checksum of Zstandard frames.

const PRIME_1: u64 = (u64(0x9e3779b1) << 32) | 0x85ebca87
const PRIME_2: u64 = (u64(0xc2b2ae3d) << 32) | 0x27d4eb4f
const PRIME_3: u64 = (u64(0x165667b1) << 32) | 0x9e3779f9
const PRIME_4: u64 = (u64(0x85ebca77) << 32) | 0xc2b2ae63
const PRIME_5: u64 = (u64(0x27d4eb2f) << 32) | 0x165667c5

/** The low 32 bits of the hash, which is all that a frame stores. */
export function xxhash64Low(start: usize, end: usize): i32 {
  let at = end - ((end - start) & 31)
  let hash = (at === start ? PRIME_5 : hashStripes(start, at)) + u64(end - start)
  for (; at + 8 <= end; at += 8) hash = rotl(hash ^ round(0, load<u64>(at)), 27) * PRIME_1 + PRIME_4
  for (; at + 4 <= end; at += 4) hash = rotl(hash ^ (u64(load<u32>(at)) * PRIME_1), 23) * PRIME_2 + PRIME_3
  for (; at < end; at++) hash = rotl(hash ^ (u64(load<u8>(at)) * PRIME_5), 11) * PRIME_1
  hash = (hash ^ (hash >> 33)) * PRIME_2
  hash = (hash ^ (hash >> 29)) * PRIME_3
  return i32(hash ^ (hash >> 32))
}

function hashStripes(start: usize, end: usize): u64 {
  let a = PRIME_1 + PRIME_2
  let b = PRIME_2
  let c: u64 = 0
  let d: u64 = 0 - PRIME_1
  for (let at = start; at < end; at += 32) {
    a = round(a, load<u64>(at))
    b = round(b, load<u64>(at, 8))
    c = round(c, load<u64>(at, 16))
    d = round(d, load<u64>(at, 24))
  }
  return merge(merge(merge(merge(rotl(a, 1) + rotl(b, 7) + rotl(c, 12) + rotl(d, 18), a), b), c), d)
}

function round(lane: u64, word: u64): u64 {
  return rotl(lane + word * PRIME_2, 31) * PRIME_1
}

function merge(hash: u64, lane: u64): u64 {
  return (hash ^ round(0, lane)) * PRIME_1 + PRIME_4
}
