// Stands in for the entry points of src/formats/compression in the bundle of the commands. Most commands need no
// codec, the others need it synchronously, and only CommonJS can be loaded synchronously on demand.
import { createRequire } from 'node:module'

const load = () => createRequire(import.meta.url)('./codecs.cjs')

export const createPortableCodec = (name) => load().createPortableCodec(name)
export const createStrictCodec = (name) => load().createStrictCodec(name)
export const createWasmDecoder = (crc32) => load().createWasmDecoder(crc32)
