// Writes a script of transactions, and reads the result.
import { expect } from 'vitest'
import type { ConsumerBatch } from '../../../src/client/consumer/consumer-batch.ts'
import { offsetsOf, ScriptedLog } from '../../broker/scripted-log.ts'
import { play, type Scene, type SceneOptions, topic, valuesOf } from './scene.ts'

export function playScript(
  script: string,
  options: SceneOptions & { readonly valueBytes?: number },
  body: (scene: Scene & { readonly log: ScriptedLog }) => Promise<void>,
): Promise<void> {
  const settings = { 'offsets.topic.num.partitions': 1, ...options.settings }
  return play({ ...options, settings }, async (scene) => {
    const log = ScriptedLog.of(
      scene.stage.nodes.map(({ server }) => server!),
      topic,
      options.valueBytes,
    )
    await log.write(script)
    await scene.sleep(100)
    await body({ ...scene, log })
  })
}

/** The loop of the manual. Returns the offsets of each batch. */
export async function readToEnd(consumer: {
  batches(): AsyncIterable<ConsumerBatch>
  close(): Promise<void>
}): Promise<number[][]> {
  const batches: number[][] = []
  for await (const batch of consumer.batches()) {
    expect(batch.recordsCount).toBe(batch.records.length)
    expect(valuesOf(batch)).toEqual(offsetsOf(batch).map(String))
    batches.push(offsetsOf(batch))
    if (batch.nextOffset === batch.highWatermark) break
  }
  await consumer.close()
  return batches
}

export const FROM_FILES = { settings: { 'log.tail.cache.bytes': 0 }, configs: { 'segment.bytes': '16384' } }
