import { appendFileSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { startVltava } from './support/clusters.ts'
import { startWorker } from './support/connect-worker.ts'
import { range, read } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

const lines = (from: number, to: number): string[] => range(from, to).map((n) => `line ${n}\n`)

it('Kafka Connect: the worker is replaced, then a broker crashes -> a file source and sink copy every line', async () => {
  const bed = new Testbed()
  const vltava = await startVltava(bed)
  const [input, output] = [bed.file('input.txt', lines(0, 500).join('')), bed.file('output.txt', '')]
  const copied = (): string[] => readFileSync(output, 'utf8').split(/(?<=\n)/)

  const first = await startWorker(bed, vltava)
  await first.add('source', { 'connector.class': 'FileStreamSource', file: input, topic: 'lines' })
  await first.add('sink', { 'connector.class': 'FileStreamSink', file: output, topics: 'lines' })
  await bed.until('500 lines are copied', () => copied().length >= 500)

  // A clean stop stores the offsets of both connectors, so nothing is repeated.
  await first.stop()
  appendFileSync(input, lines(500, 1_000).join(''))
  await startWorker(bed, vltava)
  await bed.until('1,000 lines are copied', () => copied().length >= 1_000)
  expect(copied().toSorted()).toEqual(lines(0, 1_000).toSorted())

  await vltava.crashBroker(1)
  appendFileSync(input, lines(1_000, 1_500).join(''))
  await bed.until('all lines are copied', () => expect(new Set(copied())).toEqual(new Set(lines(0, 1_500))))
})

it('Kafka Connect, exactly once: the worker is replaced, then a broker crashes -> a file source writes each line once', async () => {
  const bed = new Testbed()
  const vltava = await startVltava(bed)
  const input = bed.file('input.txt', '')
  const start = () => startWorker(bed, vltava, { 'exactly.once.source.support': 'enabled' })
  const copy = (from: number, to: number): Promise<void> => {
    appendFileSync(input, lines(from, to).join(''))
    return bed.until(`${to} lines are copied once`, async () => {
      const copied = (await read(vltava.client, 'lines')).map(({ value }) => `${value}\n`)
      expect(copied.toSorted()).toEqual(lines(0, to).toSorted())
    })
  }

  const first = await start()
  await first.add('source', {
    'connector.class': 'FileStreamSource',
    'exactly.once.support': 'required',
    file: input,
    topic: 'lines',
  })
  await copy(0, 500)
  await first.stop()
  await start()
  await copy(500, 1_000)
  await Promise.all([vltava.crashBroker(1), copy(1_000, 1_500)])
})
