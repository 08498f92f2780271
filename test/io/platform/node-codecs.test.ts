import { afterEach, describe, expect, it, vi } from 'vitest'
import { validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { createNodeClientCpu, createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { FRAME_RECORDS, frameBatch, READABLE_FRAMES } from '../../formats/compression/frames.ts'
import { CODECS, sampleBatch } from '../../formats/compression/samples.ts'

const MAX_BYTES = 8 * 1024 * 1024

afterEach(() => {
  vi.unstubAllGlobals()
})

describe.each(CODECS)('%s in Node', (name) => {
  const [, , frame] = READABLE_FRAMES.find(([codec]) => codec === name)!
  const other = sampleBatch(name).subarray(61)

  it('a reader decompresses another batch -> its first result is unchanged', () => {
    for (const cpu of [createNodeCpu(), createNodeClientCpu()]) {
      const first = cpu.codec(name).expand(other, MAX_BYTES)
      cpu.codec(name).expand(frame, MAX_BYTES)
      expect(Buffer.compare(first, createWebCpu().codec(name).expand(other, MAX_BYTES))).toBe(0)
    }
  })

  it('a leader decompresses two batches -> both use the same memory', () => {
    const codec = createNodeCpu().strict!.codec(name)
    expect(codec.expand(frame, MAX_BYTES).buffer === codec.expand(other, MAX_BYTES).buffer).toBe(true)
  })

  it('a listener keeps the records of validated batches -> later batches do not overwrite them', () => {
    const kept: Uint8Array[] = []
    validateBatches(Buffer.concat([sampleBatch(name), frameBatch(name, frame)]), {
      cpu: createNodeCpu(),
      maxBytes: MAX_BYTES,
      origin: 'producer',
      onValidBatch: (_batch, records) => kept.push(records!),
    })
    expect(Buffer.compare(kept[0]!, createWebCpu().codec(name).expand(other, MAX_BYTES))).toBe(0)
  })

  it('a process without WebAssembly -> the same bytes, of the same class', () => {
    const withWasm = createNodeCpu().codec(name).expand(frame, MAX_BYTES)
    vi.stubGlobal('WebAssembly', undefined)
    const cpu = createNodeCpu()
    for (const codec of [cpu.codec(name), cpu.strict!.codec(name)]) {
      const result = codec.expand(frame, MAX_BYTES)
      expect(Buffer.compare(result, FRAME_RECORDS)).toBe(0)
      expect(result.constructor).toBe(withWasm.constructor)
    }
  })
})
