// Runs a client process that freezes, leaves or dies at random, and starts it again.
import type { Random } from '../../../src/base/random.ts'
import {
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { sleep } from './operator.ts'
import type { SideLoadOptions } from './side-load.ts'

const FATE_EVERY_MS = 3_000

export interface Supervised {
  readonly process: SimulatedClient
  /** Whether its loop has ended, so that it must be started again. */
  hasEnded: boolean
}

export interface SupervisorOptions
  extends Pick<SideLoadOptions, 'network' | 'isCalm' | 'onMark' | 'onTrace'> {
  /** The kind of process, in marks. */
  readonly role: string
  readonly clock: SimulatedClient['clock']
  readonly random: Random
  readonly isDone: () => boolean
}

export async function supervise(options: SupervisorOptions, start: () => Supervised): Promise<void> {
  const { role, network, clock, random, isCalm, isDone, onMark, onTrace } = options
  while (!isDone()) {
    const supervised = start()
    const { process } = supervised
    const fate = await live(options, supervised)
    onMark(`${role} ${fate}`)
    onTrace(`${process.name} ${fate}`)
    if (fate === 'leaves') await process.client.close()
    else {
      process.clock.halt()
      network.onProcessKilled(process.name)
    }
    await sleep(clock, isCalm() ? 100 : 1_000 * randomExponential(random))
  }
}

async function live(options: SupervisorOptions, supervised: Supervised): Promise<'leaves' | 'dies'> {
  const { role, clock, random, isCalm, isDone, onMark } = options
  while (!isDone() && !supervised.hasEnded) {
    await sleep(clock, 100)
    if (isCalm() || random.below(FATE_EVERY_MS) >= 100) continue
    const fate = randomElement(random, ['leaves', 'dies', 'freezes'] as const)
    if (fate !== 'freezes') return fate
    onMark(`${role} freezes`)
    supervised.process.clock.pause()
    await sleep(clock, randomIntBetween(random, 100, 5_000))
    supervised.process.clock.resume()
  }
  return 'leaves'
}
