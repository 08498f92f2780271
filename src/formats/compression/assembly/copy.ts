// Copies in vectors of 16 bytes. Callers check the bounds. Short copies take a fixed length, which is cheaper than a mispredicted branch.

/** In place of an address: the input is malformed, too large or unusual. The caller then uses another decoder. */
export const DECLINED: usize = 0
/** No read or write goes further than this outside its range. */
export const OVERRUN_BYTES: usize = 64

/** For each distance below 16: the lanes that repeat so many bytes across a vector, and the length of the whole repeats. */
const PATTERN_LANES = memory.data(16 * 16)
const PATTERN_STEPS = memory.data(16)
for (let distance = 1; distance < 16; distance++) {
  for (let lane = 0; lane < 16; lane++) store<u8>(PATTERN_LANES + 16 * distance + lane, lane % distance)
  store<u8>(PATTERN_STEPS + distance, 16 - (16 % distance))
}

export function copyLiterals(to: usize, from: usize, count: usize): void {
  v128.store(to, v128.load(from))
  if (count <= 16) return
  for (let done: usize = 16; done < count; done += 32) inline.always(copy32(to + done, from + done))
}

/** Copies from `distance` bytes back, which must not be 0. If `count` exceeds the distance, the pattern repeats. */
export function copyMatch(to: usize, distance: usize, count: usize): void {
  const from = to - distance
  if (distance >= 16) {
    inline.always(copy32(to, from))
    inline.always(copy32(to + 32, from + 32))
    if (count <= 64) return
    for (let done: usize = 64; done < count; done += 32) inline.always(copy32(to + done, from + done))
  } else {
    const pattern = v128.swizzle(v128.load(from), v128.load(PATTERN_LANES + 16 * distance))
    for (let done: usize = 0; done < count; done += load<u8>(PATTERN_STEPS + distance))
      v128.store(to + done, pattern)
  }
}

/** The second half may read what the first has written. */
function copy32(to: usize, from: usize): void {
  v128.store(to, v128.load(from))
  v128.store(to, v128.load(from, 16), 16)
}

/** Whether the distance is 0, which wraps around, or reaches before `windowStart`. */
export function isOutsideWindow(to: usize, distance: usize, windowStart: usize): bool {
  return distance - 1 >= to - windowStart
}
