// Node has zstd from 22.15 on. Older versions run only the cases of gzip.
import zlib from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { equalBytes } from '../../../src/base/bytes.ts'
import { createBackgroundCompressors } from '../../../src/io/platform/node/node-compressors.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { sample } from '../../formats/compression/samples.ts'

const PLAIN = zlib.gunzipSync(sample('tool.gzip'))
const background = createBackgroundCompressors()

describe.each([
  ['gzip', [1, 9]],
  ['zstd', [-131_072, -1, 3, 22]],
] as const)('%s', (name, levels) => {
  it.skipIf(background[name] === undefined)(
    'higher levels -> smaller output that a broker reads, on either thread',
    async () => {
      const codec = createNodeCpu().codec(name)
      for (const compress of [codec.compress!, background[name]!]) {
        let previousBytes = Number.POSITIVE_INFINITY
        for (const level of levels) {
          const compressed = await compress(PLAIN, level)
          expect(equalBytes(codec.expand(compressed, PLAIN.length), PLAIN)).toBe(true)
          expect(compressed.length).toBeLessThan(previousBytes)
          previousBytes = compressed.length
        }
      }
    },
  )
})
