import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { lines } from '../../../support/stage.ts'
import { backedUpValues, delayLink, startHeldBackup, startWithTransactions, transfer } from './backups.ts'

describe('the cut of a backup', () => {
  it('OBJ-25: a transaction is open at the cut and commits during the upload -> absent; those after it are whole', async () => {
    const stage = await startWithTransactions()
    const mayCommit = deferred<void>()
    const open = transfer(stage, 'open', mayCommit.promise)
    await stage.pass(1_000)
    const later = lines('later', 12)
    for (const value of later) await stage.done(transfer(stage, value))
    const aborted = stage.client.transaction(async (tx) => {
      await tx.send({ topic: 'a', value: 'aborted' })
      throw new Error('no')
    })
    await expect(stage.done(aborted)).rejects.toThrow('no')
    const { backupId, finish } = await startHeldBackup(stage)
    mayCommit.resolve()
    await stage.done(open)
    await finish()
    await stage.done(stage.admin.backups.create())
    for (const topic of ['a', 'b']) {
      expect(await backedUpValues(stage, topic, backupId)).toEqual(['first', ...later])
      expect(await backedUpValues(stage, topic)).toEqual(['first', 'open', ...later])
    }
  })

  it('OBJ-25: a commit has reached only one partition for longer than the lease -> the cut waits for the other', async () => {
    const stage = await startWithTransactions()
    const mayCommit = deferred<void>()
    const commit = transfer(stage, 'half', mayCommit.promise)
    await stage.pass(1_000)
    delayLink(stage, 3, 2, 1_500)
    const { log } = (await stage.findTopic('a')).replicaOn(stage.node(1))!
    const { lastMarkerOffset } = log.transactions
    mayCommit.resolve()
    await stage.until(() => log.transactions.lastMarkerOffset > lastMarkerOffset)
    await stage.done(Promise.all([stage.admin.backups.create(), commit]))
    for (const topic of ['a', 'b']) expect(await backedUpValues(stage, topic)).toEqual(['first', 'half'])
  })
})
