import { expect, it } from 'vitest'
import { startVltava } from './support/clusters.ts'
import { startProgram } from './support/java.ts'
import { distinctValues, range, read, write } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

it.each(['AT_LEAST_ONCE', 'EXACTLY_ONCE'])(
  'Flink, %s: a broker crashes during a job -> every record arrives, and checkpoints commit the offsets',
  async (guarantee) => {
    const bed = new Testbed()
    const { client, kafkaBootstrap, crashBroker } = await startVltava(bed)
    for (const name of ['words', 'uppercase']) await client.admin.createTopic({ name, partitions: 4 })
    const writeWords = (from: number, to: number) =>
      write(
        client,
        'words',
        range(from, to).map((n) => ({ key: `${n}`, value: `word-${n}` })),
      )
    const expectCopied = (count: number) =>
      bed.until(`${count} words are copied and committed`, async () => {
        expect(await distinctValues(client, 'uppercase')).toEqual(
          new Set(range(0, count).map((n) => `WORD-${n}`)),
        )
        expect((await client.admin.groups.describe('uppercase')).lag).toBe(0)
      })

    await writeWords(0, 2_000)
    await startProgram(bed, 'flink', 'uppercase', [kafkaBootstrap, guarantee])
    await expectCopied(2_000)
    await Promise.all([crashBroker(2), writeWords(2_000, 4_000)])
    await expectCopied(4_000)
    if (guarantee === 'EXACTLY_ONCE') expect(await read(client, 'uppercase')).toHaveLength(4_000)
  },
)
