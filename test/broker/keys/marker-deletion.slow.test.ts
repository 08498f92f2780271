import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startLetters } from '../../client/dead-letters/erasure-stage.ts'

it('a replica of an erased dead letter is down -> a deletion of markers is refused until it is back', async () => {
  const { cluster, client, topic, worker, fail, storedIn } = await startLetters({ brokers: 3 })
  const other = client.topic('other', { value: text() })
  await other.create({ partitions: 1, keyIndex: true })
  await fail(['ada', 'bob'])
  await worker!.close()
  await cluster.stopNode(3)
  await topic.erase('ada')
  await client.admin.deleteTopic('other')
  await client.admin.deleteRecords({ topic: 't', partition: 0, before: 1 })
  const refusal = {
    code: 'POLICY_VIOLATION',
    message: expect.stringContaining('Broker 3 may have them, and is down'),
  }
  await expect(client.admin.deleteTopic('t', { timeoutMs: 3_000 })).rejects.toMatchObject(refusal)
  await cluster.restart(3)
  await cluster.whenReady()
  await client.admin.deleteTopic('t')
  expect(await storedIn('dlq.t.g')).toEqual(['value of bob'])
})
