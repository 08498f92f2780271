// A run with transactions, and on top of it the clients, faults and checks of the object store.
import { type ClusterImage, EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import type { RunningNodeView, SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { LoadDriver, type ModelledLoad } from '../modelled/modelled-load.ts'
import { prepareGroups } from '../run/group-workers.ts'
import { TransactionLoad } from '../transactions/transaction-load.ts'
import { BALANCES } from '../transactions/transaction-plan.ts'
import { BackupInvariants } from './backup-invariants.ts'
import { CommittedLog } from './committed-log.ts'
import { commitEvents, HistoryReader, produceEvents } from './history-clients.ts'
import { ObjectLedger } from './object-ledger.ts'
import { backUp, disturbUploads, replaceReplicas, TIERING_ON } from './operators.ts'
import { RestoredCluster } from './restored-cluster.ts'
import { injectStoreFaults } from './store-faults.ts'
import { TierInvariants } from './tier-invariants.ts'
import { LIMIT, retryUntilSuccess, type TieringContext, type TieringLoadOptions } from './tiering-context.ts'
import { BUCKET, EVENTS } from './tiering-plan.ts'

export class TieringLoad implements ModelledLoad {
  readonly cleanedTopic = BALANCES
  readonly #context: TieringContext
  readonly #transactions: TransactionLoad
  readonly #driver: LoadDriver
  readonly #ledger: ObjectLedger
  readonly #tiers: TierInvariants
  readonly #backups: BackupInvariants
  readonly #reader: HistoryReader
  readonly #logs = new Map<string, CommittedLog>()
  readonly #tokens = new Map<number, string>()
  #image: ClusterImage = EMPTY_IMAGE

  constructor(options: TieringLoadOptions) {
    const { cluster, tiering, onMark, onTrace, onFailure } = options
    const logs = this.#logs
    this.#context = {
      ...options,
      image: () => this.#image,
      logOf: (topic, partition) => logs.get(partitionKey(this.#image.topicIds.get(topic) ?? '', partition)),
    }
    this.#transactions = new TransactionLoad(options, ({ partition: { key }, model }, batch) => {
      if (!logs.has(key)) logs.set(key, new CommittedLog(model))
      logs.get(key)!.add(batch)
    })
    this.#driver = new LoadDriver(options)
    const ledger = new ObjectLedger(cluster.buckets.get(BUCKET))
    ledger.bucket.onChange = (key, bytes) => {
      onTrace(`store ${bytes === null ? 'deletes' : `writes ${bytes.length} bytes to`} ${key}`)
      ledger.onChange(key, bytes)
      if (bytes === null && key.endsWith('.log'))
        onMark(`${ledger.wasNamed(key) ? 'expired' : 'uncommitted'} object collected`)
    }
    this.#ledger = ledger
    this.#tiers = new TierInvariants({ ledger, logs, onMark }, tiering.retentionBytes)
    this.#backups = new BackupInvariants({
      ledger,
      logs,
      onMark,
      onFailure,
      clock: this.#driver.process.clock,
    })
    this.#reader = new HistoryReader(this.#context, this.#driver.process, this.#tokens)
  }

  async prepare(operator: SimulatedClient): Promise<void> {
    if (this.#context.tiering.hasGroup) await prepareGroups(operator, EVENTS)
    await this.#transactions.prepare(operator)
  }

  async run(): Promise<void> {
    await Promise.all([this.#transactions.run(), this.#runClients()])
    await this.#driver.settle('UPLOAD', () => this.#whyNotUploaded())
    await this.#driver.settle('LIVENESS', () => {
      const busy = [...this.#image.backups.values()].find(
        ({ status }) => status === 'running' || status === 'deleting',
      )
      return busy === undefined
        ? null
        : `backup ${busy.backupId} is still ${busy.status}: ${busy.progress.problem}`
    })
  }

  observe(changed: readonly RunningNodeView[]): void {
    this.#transactions.observe(changed)
    for (const node of changed) {
      for (const image of [node.server.controller?.image, node.server.broker?.image]) {
        if (image === undefined || image.metadataOffset <= this.#image.metadataOffset) continue
        this.#image = image
        this.#tiers.onImage(image)
        this.#backups.onImage(image)
      }
      this.#tiers.checkNode(node, this.#image)
    }
  }

  checkFiles(nodes: readonly RunningNodeView[]): void {
    this.#transactions.checkFiles(nodes)
    for (const node of nodes) this.#tiers.checkDerivedState(node)
  }

  async checkAtRest(): Promise<void> {
    await Promise.all([
      this.#transactions.checkAtRest(),
      this.#readAllEvents(),
      this.#context.tiering.hasBackups && this.#checkLastBackup(),
    ])
    await this.#driver.settle('GARBAGE', () => {
      const garbage = this.#ledger.garbage(this.#image.clusterId!)
      return garbage.length === 0
        ? null
        : `nothing names ${garbage[0]} and ${garbage.length - 1} more objects`
    })
  }

  async checkRestore(): Promise<void> {
    if (this.#context.tiering.restore === null) return
    const [backupId, { cuts }] = this.#backups.lastWhole!
    await new RestoredCluster(this.#context).check(backupId, cuts)
  }

  async #runClients(): Promise<void> {
    const context = this.#context
    const { tiering, plan } = context
    const { process } = this.#driver
    const { admin } = process.client
    const produced = new AbortController()
    await Promise.all([
      injectStoreFaults({ ...context, clock: process.clock, random: context.random('store'), meanMs: 700 }),
      produceEvents(context, process, this.#tokens).then(() => produced.abort()),
      this.#reader.run(),
      disturbUploads(context, process, (offset) => this.#tiers.allowEventDeletion(offset)),
      tiering.replacesReplicas && replaceReplicas(context, process),
      tiering.hasGroup && commitEvents(context, process, produced.signal),
      tiering.hasBackups && backUp(context, process),
    ])
    if (tiering.switchesTiering)
      await this.#retryUntilSuccess(() => admin.alterConfigs({ topic: EVENTS, set: TIERING_ON, ...LIMIT }))
    if (plan.settings['backup.interval.ms']! > 0)
      await this.#retryUntilSuccess(() =>
        admin.brokers.alterConfigs({ broker: null, set: { 'backup.interval.ms': '0' }, ...LIMIT }),
      )
  }

  /** Uploads must finish without a later write to prompt them (OBJ-03). */
  #whyNotUploaded(): string | null {
    for (const { name, configs, partitions } of this.#image.topics.values()) {
      if (
        configs.get('remote.storage.enable') !== 'true' ||
        configs.get('remote.log.copy.disable') === 'true'
      )
        continue
      for (const { partition, remoteLog } of partitions) {
        const { logStartOffset = 0, endOffset = 0 } = this.#context.logOf(name, partition)?.model ?? {}
        const uploaded = Math.max(logStartOffset, remoteLog?.range.endOffset ?? 0)
        if (uploaded < endOffset) return `${name}/${partition} is uploaded to ${uploaded} of ${endOffset}`
      }
    }
    return null
  }

  async #readAllEvents(): Promise<void> {
    const log = this.#context.logOf(EVENTS, 0)
    if (log === undefined) return
    const { model } = log
    const { replicas } = this.#image.topics.get(this.#image.topicIds.get(EVENTS)!)!.partitions[0]!
    const readReplica = (nodeId: number): Promise<void> => {
      let offset = 0
      return this.#driver.settle('HISTORY', async () => {
        for (;;) {
          const from = Math.max(offset, model.logStartOffset)
          if (from >= model.endOffset) return null
          offset = await this.#reader.read(log, from, nodeId)
          if (offset === from) return `${model.name}: reads of node ${nodeId} stay at ${from}`
        }
      })
    }
    await Promise.all(replicas.map(readReplica))
  }

  /** Prefers a backup that was taken under load and faults. */
  async #checkLastBackup(): Promise<void> {
    const { backups } = this.#driver.process.client.admin
    if (this.#backups.lastWhole === undefined) await this.#retryUntilSuccess(() => backups.create(LIMIT))
    const [backupId] = this.#backups.lastWhole!
    await this.#retryUntilSuccess(async () => {
      const { problems } = await backups.verify({ backupId, ...LIMIT })
      demand(
        problems.length === 0,
        'BACKUP-RECORDS',
        () => `backup ${backupId} fails its verification: ${problems[0]!.problem}`,
      )
    })
  }

  #retryUntilSuccess<T>(request: () => Promise<T>): Promise<T> {
    return retryUntilSuccess(this.#context, this.#driver, request)
  }
}
