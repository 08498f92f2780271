import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { describeTopic, destroyCluster, runCommand, startCluster } from './command.ts'

describe('one broker is down', () => {
  let cluster: LocalCluster
  beforeAll(async () => {
    cluster = await startCluster('away')
  })
  afterAll(() => destroyCluster(cluster))

  it('topic create -> as many replicas as ever, and a word about the one that is away', async () => {
    const create = (topic: string) => runCommand(['topic', 'create', topic, '-b', cluster.bootstrap])
    const whole = await create('whole')
    expect(whole.stderr).toBe('Created whole: 1 partition, replication factor 3.\n')
    cluster.signal(3, 'SIGKILL')
    const isrOf = async (topic: string) => (await describeTopic(cluster.bootstrap, topic)).partitions[0]!.isr
    while ((await isrOf('whole')).includes(3)) expect(cluster.isRunning(cluster.node(1))).toBe(true)
    const created = await create('t')
    expect(created).toMatchObject({ code: 0 })
    expect(created.stderr).toBe(
      'Created t: 1 partition, replication factor 3.\n' +
        'Replicas on brokers that are away (3) get the records once these are back.\n',
    )
    expect((await isrOf('t')).toSorted((a, b) => a - b)).toEqual([1, 2])
  })
})
