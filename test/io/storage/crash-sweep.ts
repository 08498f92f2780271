// Stops a process before each of its file operations in turn and looks at what the next one finds: after a kill, after a
// power loss that loses all that was not synced, and after ones that lose parts of it by chance.

import { deferred } from '../../../src/base/async/promises.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { type MemoryFileSystem, randomPowerLoss } from '../../../src/io/storage/files/memory-file-system.ts'
import { nextTurn } from '../../support/promises.ts'
import { memoryDisk } from './memory-disk.ts'

export interface CrashSweep<State> {
  /** Makes the disk that every run begins with. */
  readonly prepare?: (disk: MemoryFileSystem) => Promise<void>
  readonly state: () => State
  /** The interrupted work. It notes in the state what a client was told. */
  readonly run: (disk: MemoryFileSystem, state: State) => Promise<void>
  /** Looks at a disk after the crash. */
  readonly check: (disk: MemoryFileSystem, state: State, isKill: boolean) => Promise<void>
  /** Random power losses at each operation; default 3. */
  readonly randomLosses?: number
}

/** @returns how many operations the whole run has. */
export async function sweepCrashes<State>(sweep: CrashSweep<State>): Promise<number> {
  const prepared = memoryDisk()
  await sweep.prepare?.(prepared)
  for (let crashAt = 1; ; crashAt++) {
    const crashed = deferred<'crashed'>()
    const disk = prepared.afterKill({
      onOperation({ sequence }) {
        if (sequence < crashAt) return undefined
        crashed.resolve('crashed')
        return new Promise(() => {})
      },
    })
    const state = sweep.state()
    const ended = await Promise.race([sweep.run(disk, state), crashed.promise])
    // Work that needs no further file operation still happens: the process stops at the operation, not before it.
    await nextTurn()
    await checkAll(sweep, { disk, state, crashAt })
    if (ended !== 'crashed') return crashAt - 1
  }
}

async function checkAll<State>(
  sweep: CrashSweep<State>,
  { disk, state, crashAt }: { disk: MemoryFileSystem; state: State; crashAt: number },
): Promise<void> {
  const check = async (name: string, after: MemoryFileSystem): Promise<void> => {
    try {
      await sweep.check(after, state, name === 'killed')
    } catch (error) {
      throw new Error(`stopped before operation ${crashAt}, then ${name}: ${String(error)}`, { cause: error })
    }
  }
  await check('killed', disk.afterKill())
  await check('power lost', disk.afterPowerLoss())
  // At most operations little is unsynced, so several seeds leave the same disk. The empty key is that of the total loss above.
  const checked = new Set([''])
  for (let seed = 1; seed <= (sweep.randomLosses ?? 3); seed++) {
    const { after, key } = afterRandomPowerLoss(disk, 1000 * crashAt + seed)
    if (!checked.has(key)) await check(`power lost with seed ${seed}`, after)
    checked.add(key)
  }
}

/** `key` lists the unsynced changes that survived, so equal keys mean equal disks. */
function afterRandomPowerLoss(
  disk: MemoryFileSystem,
  seed: number,
): { after: MemoryFileSystem; key: string } {
  const loss = randomPowerLoss(seededRandom(seed))
  let key = ''
  const record = <T extends string | number>(what: string, outcome: T, ifLost: T): T => {
    if (outcome !== ifLost) key += `${what}: ${outcome}\n`
    return outcome
  }
  const after = disk.afterPowerLoss({
    sector: (path, index) => record(`sector ${index} of ${path}`, loss.sector!(path, index), 'lost'),
    size: (path, durable, written) => record(`size of ${path}`, loss.size!(path, durable, written), durable),
    names: (path, changes) => record(`names in ${path}`, loss.names!(path, changes), 0),
  })
  return { after, key }
}
