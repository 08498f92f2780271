import { TRANSACTIONS_TOPIC } from '../../../../src/model/topic-name.ts'
import { BackupStage } from './backup-stage.ts'

/** Writes the value to `a` and `b` in one transaction. */
export function transfer(
  { client }: BackupStage,
  value: string,
  beforeCommit?: Promise<void>,
): Promise<void> {
  return client.transaction(async (tx) => {
    await Promise.all(['a', 'b'].map((topic) => tx.send({ topic, value })))
    await beforeCommit
  })
}

export function delayLink(stage: BackupStage, from: number, to: number, ms: number): void {
  stage.virtual.network.setLink(stage.node(from).name, stage.node(to).name, {
    latency: { minMs: ms, meanMs: ms },
  })
}

/** Node 3 coordinates the transactions. */
export async function startWithTransactions(): Promise<BackupStage> {
  const stage = await BackupStage.start()
  await stage.topic('a', [1])
  await stage.topic('b', [2])
  await stage.done(transfer(stage, 'first'))
  await stage.place(TRANSACTIONS_TOPIC, [3, 1, 2])
  return stage
}
