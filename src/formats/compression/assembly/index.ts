// The inner loops of decompression, in AssemblyScript (ADR 108). `npm run generate` compiles them to
// WebAssembly, and src/formats/compression/wasm-decoder.ts calls them.
//
// A `usize` is an address in the module's memory, or a size. Each decoder reads from `input` up to `inputEnd`, writes from `output`
// up to at most `outputEnd`, and returns the end of what it wrote, or DECLINED. It must decline whatever the strict decoder of its
// format refuses. The memory holds earlier batches, so no result may depend on a byte outside these ranges.
import { OVERRUN_BYTES } from './copy'

export { decodeDeflate } from './deflate'
export { decodeLz4Block } from './lz4'
export { decodeSnappyBlock } from './snappy'
export { xxhash64Low } from './xxhash64'
export { decodeZstdBlock, startZstdFrame } from './zstd-block'

/** The caller may use the memory from here to `freeEnd`. The output must come after the input. */
export function freeStart(): usize {
  return __heap_base + OVERRUN_BYTES
}

export function freeEnd(): usize {
  return (usize(memory.size()) << 16) - OVERRUN_BYTES
}
