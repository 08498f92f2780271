// The fast path of decompression in Node: a WebAssembly module that is compiled from assembly/ (ADR 108). It handles only frames as Kafka's
// clients usually write them, and declines all other input without saying whether that is valid. The caller then falls back to zlib or to
// the decoders in TypeScript, which decompress the input or report its error.
//
// Whatever this decoder accepts, the strict decoder (strict-codecs.ts) must accept with the same result. A leader relies on that when it
// validates the batches of producers.
import { viewOf } from '../../base/bytes.ts'
import { type CodecName, isCodecError } from '../../base/codec.ts'
import { CodecInput } from './codec-input.ts'
import { DECODER_MODULE_BASE64 } from './generated/decoder-module.ts'
import { type Crc32, createFrameDecoders, DECLINED, type WasmExports } from './wasm-frames.ts'

declare const WebAssembly: {
  readonly Module: new (binary: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: WasmExports }
}

/** Returns null if it declines the input. The result is a view that the next call overwrites. */
export type WasmDecoder = (name: CodecName, bytes: Uint8Array, maxBytes: number) => Uint8Array | null

/** @returns null if the process cannot run the module: under --jitless, without SIMD, or with a limited address space. */
export function createWasmDecoder(crc32: Crc32): WasmDecoder | null {
  const binary = Uint8Array.from(atob(DECODER_MODULE_BASE64), (character) => character.charCodeAt(0))
  let wasm: WasmExports
  try {
    wasm = new WebAssembly.Instance(new WebAssembly.Module(binary)).exports
  } catch {
    return null
  }
  const memory = new Uint8Array(wasm.memory.buffer)
  const view = viewOf(memory)
  const freeStart = wasm.freeStart()
  const freeEnd = wasm.freeEnd()
  const decoders = createFrameDecoders(crc32)
  return (name, bytes, maxBytes) => {
    const output = freeStart + bytes.length
    if (output > freeEnd) return null
    memory.set(bytes, freeStart)
    const input = new CodecInput(memory, view)
    input.position = freeStart
    input.end = output
    try {
      const end = decoders[name](wasm, input, output, Math.min(output + maxBytes, freeEnd))
      return end === DECLINED || input.remaining > 0 ? null : memory.subarray(output, end)
    } catch (thrown) {
      if (isCodecError(thrown)) return null
      throw thrown
    }
  }
}
