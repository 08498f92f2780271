// What one topic costs must not depend on how many others exist (ADR 81). A node keeps its topics and partitions in Maps,
// so the steps of all Map iterators show every scan and every copy of them.

import { expect, it, onTestFinished } from 'vitest'
import { startStage } from '../support/stage.ts'

const SAMPLES = 21

function countMapSteps(): () => number {
  const prototype = Object.getPrototypeOf(new Map().keys()) as { next: () => unknown }
  const { next } = prototype
  let steps = 0
  prototype.next = function (this: unknown) {
    steps++
    return next.call(this)
  }
  onTestFinished(() => void Object.assign(prototype, { next }))
  return () => steps
}

it('eight times the topics -> nothing visits the other topics when one is created, written to and deleted', async () => {
  const stage = await startStage({ seed: 1, nodes: 1 })
  const client = stage.newClient()
  const producer = client.producer()
  const operations = {
    create: (name: string) => client.admin.createTopic({ name }),
    write: (topic: string) => producer.send({ topic, value: 'a' }),
    delete: (name: string) => client.admin.deleteTopic(name),
  }
  const steps = countMapSteps()
  let count = 0
  /** The median leaves out the periodic work, which does visit every partition. */
  async function stepsAt(size: number): Promise<Record<string, number>> {
    while (count < size) {
      const names = Array.from({ length: 50 }, () => `topic-${count++}`)
      await stage.done(Promise.all(names.map((name) => operations.create(name))))
    }
    const medians: Record<string, number> = {}
    for (const [title, operation] of Object.entries(operations)) {
      const samples: number[] = []
      for (let i = 0; i < SAMPLES; i++) {
        const before = steps()
        await stage.done<unknown>(operation(`sample-${size}-${i}`))
        samples.push(steps() - before)
      }
      medians[title] = samples.sort((a, b) => a - b)[SAMPLES >> 1]!
    }
    return medians
  }
  const [few, many] = [await stepsAt(150), await stepsAt(1_200)]
  // A scan takes a step for each of the 1,050 added topics.
  const scans = Object.keys(operations).map((title) =>
    Math.abs(Math.round((many[title]! - few[title]!) / 1_050)),
  )
  expect(scans).toEqual([0, 0, 0])
})
