import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startLetters } from './erasable-topic.ts'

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

it('the only replica of a marker is down -> its topic is deleted only after it is back, and takes the dead letter with it', async () => {
  const { cluster, client, topic, worker, fail, storedIn } = await startLetters({ brokers: 3 })
  await fail(['ada', 'bob'])
  await worker!.close()
  const placeOn = (replicas: number[], ...names: string[]) =>
    client.admin.reassignPartitions(names.map((name) => ({ topic: name, partition: 0, replicas })))
  for (const name of ['t', 'dlq.t.g', 'retry.t.g'])
    await client.admin.alterConfigs({ topic: name, set: { 'min.insync.replicas': '1' } })
  await placeOn([3], 't')
  await placeOn([1], 'dlq.t.g', 'retry.t.g')
  await cluster.whenIdle()
  await topic.erase('ada')
  await cluster.stopNode(3)
  await expect(client.admin.deleteTopic('t', { timeoutMs: 3_000 })).rejects.toThrow(
    'Partition 0 has no leader',
  )
  await cluster.restart(3)
  await cluster.whenReady()
  await client.admin.deleteTopic('t')
  expect(await storedIn('dlq.t.g')).toEqual(['value of bob'])
})
