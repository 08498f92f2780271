// What portable-codecs.mjs loads on demand.
export { createPortableCodec } from '../../dist/formats/compression/portable-codecs.js'
export { createStrictCodec } from '../../dist/formats/compression/strict-codecs.js'
export { createWasmDecoder } from '../../dist/formats/compression/wasm-decoder.js'
