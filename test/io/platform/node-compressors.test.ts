import zlib from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { equalBytes } from '../../../src/base/bytes.ts'
import { createBackgroundCompressors, createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { sample } from '../../formats/compression/samples.ts'

const PLAIN = zlib.gunzipSync(sample('tool.gzip'))
const background = createBackgroundCompressors()

describe.each([
  ['gzip', [1, 9]],
  ['zstd', [-131_072, -1, 3, 22]],
] as const)('%s', (name, levels) => {
  it('higher levels -> smaller output that a broker reads, on either thread', async ({ skip }) => {
    skip(
      background[name] === undefined,
      `Node ${process.versions.node} has no ${name}, which came with 22.15.`,
    )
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
  })
})
