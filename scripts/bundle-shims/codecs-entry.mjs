// What portable-codecs.mjs loads on demand.
export { createPortableCodec } from '../../dist/compression/portable-codecs.js'
export { createStrictCodec } from '../../dist/compression/strict-codecs.js'
