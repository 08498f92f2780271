// Stands in for src/compression/portable-codecs.ts in the bundle of the commands. Most commands need no codec, the others need it
// synchronously, and only CommonJS can be loaded synchronously on demand.
import { createRequire } from 'node:module'

export const createPortableCodec = (name) =>
  createRequire(import.meta.url)('./codecs.cjs').createPortableCodec(name)
