// gzip and zstd compression at a given level, on the calling thread or on libuv's thread pool.

import type { BackgroundCompressors, Compress } from '../../../base/codec.ts'
import { nodeUtil, nodeZlib } from './builtins.ts'
import { requireOptional } from './optional-package.ts'

/** Node has zstd from 22.15 on. */
interface NodeZstd {
  readonly zstdCompressSync?: (bytes: Uint8Array, options: object) => Uint8Array
  readonly zstdCompress?: (
    bytes: Uint8Array,
    options: object,
    done: (error: Error | null, result: Uint8Array) => void,
  ) => void
}

/** The numbers of ZSTD_c_compressionLevel, ZSTD_c_windowLog, ZSTD_c_hashLog and ZSTD_c_chainLog in zstd.h. */
const ZSTD_PARAMETERS = { level: 100, windowLog: 101, hashLog: 102, chainLog: 103 } as const
/** From this level on, libzstd's search tables would grow beyond about 12 MiB, to over 100 MiB for the largest batch. */
const ZSTD_LARGE_TABLES_MIN_LEVEL = 10
const ZSTD_BOUNDED_MEMORY = {
  [ZSTD_PARAMETERS.windowLog]: 23,
  [ZSTD_PARAMETERS.hashLog]: 20,
  [ZSTD_PARAMETERS.chainLog]: 21,
} as const
/** zstd-napi has no asynchronous call, and higher levels would block the event loop for seconds on the largest batch. */
const ZSTD_PACKAGE_MAX_LEVEL = 6
/** Each chunk of output costs a round trip between the thread pool and the event loop. */
const BACKGROUND_CHUNK_BYTES = 128 * 1024

export const compressGzip: Compress = (bytes, level) =>
  nodeZlib().gzipSync(bytes, level === undefined ? {} : { level })

/** @returns null if neither Node nor an installed package can compress zstd. */
export function loadZstdCompressor(): Compress | null {
  const { zstdCompressSync } = nodeZlib() as NodeZstd
  if (zstdCompressSync === undefined) return loadZstdPackage()
  return (bytes, level) => zstdCompressSync(bytes, level === undefined ? {} : zstdOptions(bytes, level))
}

export function createBackgroundCompressors(): BackgroundCompressors {
  const chunkSize = BACKGROUND_CHUNK_BYTES
  const zlib = nodeZlib()
  const { promisify } = nodeUtil()
  const { zstdCompress } = zlib as NodeZstd
  return {
    gzip: (bytes, level) => promisify(zlib.gzip)(bytes, { level, chunkSize }),
    ...(zstdCompress !== undefined && {
      zstd: (bytes, level) => promisify(zstdCompress)(bytes, { ...zstdOptions(bytes, level), chunkSize }),
    }),
  }
}

function zstdOptions(bytes: Uint8Array, level: number): object {
  return {
    // With the size known, libzstd shrinks its window and tables to fit the input.
    pledgedSrcSize: bytes.length,
    params: {
      // Node takes -1 for a parameter that is not set, and would compress at level 3.
      [ZSTD_PARAMETERS.level]: level === -1 ? -2 : level,
      ...(level >= ZSTD_LARGE_TABLES_MIN_LEVEL && ZSTD_BOUNDED_MEMORY),
    },
  }
}

/** Users may install zstd-napi themselves. It is not a dependency, because it has an install script. */
function loadZstdPackage(): Compress | null {
  try {
    const { compress } = requireOptional('zstd-napi') as {
      readonly compress: (bytes: Uint8Array, parameters?: object) => Uint8Array
    }
    return (bytes, level) =>
      compress(
        bytes,
        level === undefined ? {} : { compressionLevel: Math.min(level, ZSTD_PACKAGE_MAX_LEVEL) },
      )
  } catch {
    return null
  }
}
