// What operators do on a slow cluster.
import { activeControllerImage } from '../../../src/testing/simulation/simulated-cluster.ts'
import { runJobs } from './client-features.ts'
import type { SlowApplication } from './slow-application.ts'

export async function topics(app: SlowApplication): Promise<void> {
  const { admin } = app.client
  const topic = app.name
  await app.retry('changes a config', () => admin.alterConfigs({ topic, set: { 'retention.ms': '-1' } }))
  await app.read(await app.send('record'))
  await app.retry('deletes records', () => admin.deleteRecords({ topic, partition: 0, before: 1 }))
  await app.createTopic('scratch')
  await app.retry('deletes a topic', async () => {
    if ((await admin.listTopics()).some(({ name }) => name === 'scratch')) await admin.deleteTopic('scratch')
  })
}

export async function reassignment(app: SlowApplication): Promise<void> {
  const { client, world, name: topic } = app
  await app.retry('allows one replica', () =>
    client.admin.alterConfigs({ topic, set: { 'min.insync.replicas': '1' } }),
  )
  const values = await app.send('record')
  for (const end of [0, -1])
    await app.until(`moves a partition to the ${end === 0 ? 'first' : 'last'} broker`, async () => {
      const target = world.cluster.nodes.filter(({ id }) => !app.sidelinedIds.includes(id)).at(end)!.id
      const move = (replicas: readonly number[] | null) =>
        client.admin.reassignPartitions([{ topic, partition: 0, replicas }])
      const [result] = await move([target])
      // The target of the move in progress has been sidelined.
      if (result!.error?.code === 'REASSIGNMENT_IN_PROGRESS') await move(null)
      const image = activeControllerImage(world.cluster)
      return String(image?.topics.get(image.topicIds.get(topic)!)?.partitions[0]?.replicas) === String(target)
    })
  await app.read(values)
}

export async function controllerTransfer(app: SlowApplication): Promise<void> {
  const { cluster, config } = app.world
  const isActive = (id: number): boolean => cluster.node(id).server?.controller?.isActive === true
  const nodeId = isActive(1) ? config.voters : 1
  await app.retry(`moves the controller to node ${nodeId}`, async () => {
    if (!isActive(nodeId) && !app.sidelinedIds.includes(nodeId))
      await app.client.admin.quorum.transferController({ nodeId })
  })
  await app.createTopic('after-transfer')
}

/** The active controller loses power. If the others are a majority, they must go on without it. */
export async function failover(app: SlowApplication): Promise<void> {
  const { cluster, config } = app.world
  const before = await app.send('before')
  await app.untilInSync('waits for full ISRs')
  const node = cluster.nodes.find(({ server }) => server?.controller?.isActive)!
  node.losePower()
  if (config.voters >= 3) await app.send('meanwhile')
  await app.pause()
  node.start()
  await app.untilInSync('waits for the node to catch up')
  await app.read([...before, ...(await app.send('after'))])
}

export async function tiering(app: SlowApplication): Promise<void> {
  const { client, world, name: topic } = app
  const set = { 'remote.storage.enable': 'true', 'segment.ms': '1000', 'local.retention.bytes': '0' }
  await app.retry('turns tiering on', () => client.admin.alterConfigs({ topic, set }))
  const values = await app.send('record')
  await app.until('frees the disks', () =>
    world.cluster
      .runningNodes()
      .every(({ server: { broker } }) =>
        [...(broker?.registry.hostedPartitions ?? [])].every(
          ({ topicId, log }) => topicId !== broker?.image.topicIds.get(topic) || log.firstReadableOffset > 0,
        ),
      ),
  )
  await runJobs(app)
  await app.read(values)
}

export async function backup(app: SlowApplication): Promise<void> {
  const { backups, restores } = app.client.admin
  const values = await app.send('record')
  const { backupId } = await app.retry('backs up', async () => {
    // A backup is partial if the log of a new topic takes over 30 s to create. The next one must be complete.
    const started = (await backups.list()).find(({ status }) => status !== 'failed' && status !== 'partial')
    return await backups.wait(started?.backupId ?? (await backups.start()))
  })
  await app.retry('restores', async () => {
    const [started] = await restores.list()
    const options = { backupId, topic: app.name, as: 'restored' }
    await restores.wait(started?.restoreId ?? (await restores.start(options)), { until: 'usable' })
  })
  await app.until(
    'waits for all replicas of the restore',
    async () => (await restores.list())[0]!.status === 'complete' || app.sidelinedIds.length > 0,
  )
  await app.read(values, 'restored')
}
