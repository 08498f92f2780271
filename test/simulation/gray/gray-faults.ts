// The ways in which a node is half broken, and the conditions that look similar but must move nothing.
import type { Random } from '../../../src/base/random.ts'
import type { FileOperation } from '../../../src/io/storage/files/memory-file-system.ts'
import { randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'

export const HANGING_CALLS = ['all', 'fsyncs', 'writes', 'reads'] as const

export type HangingCalls = (typeof HANGING_CALLS)[number]

const KINDS_OF: Readonly<Record<Exclude<HangingCalls, 'all'>, readonly FileOperation['kind'][]>> = {
  fsyncs: ['sync', 'syncDirectory'],
  writes: ['write', 'sync', 'syncDirectory'],
  reads: ['read'],
}

/** Calls that begin within `lastsMs` return when that time is over. */
export function hangDisk(
  { kernel }: SimulationEnvironment,
  { disk }: SimulatedNode,
  { calls, lastsMs }: { readonly calls: HangingCalls; readonly lastsMs: number },
): void {
  const endMs = kernel.nowMs + lastsMs
  disk.extraDelayMs = (kind) =>
    calls === 'all' || KINDS_OF[calls].includes(kind) ? Math.max(0, endMs - kernel.nowMs) : 0
}

export function slowDisk(
  { kernel }: SimulationEnvironment,
  { disk }: SimulatedNode,
  { syncMs, lastsMs }: { readonly syncMs: () => number; readonly lastsMs: number },
): void {
  const endMs = kernel.nowMs + lastsMs
  disk.extraDelayMs = (kind) => (kernel.nowMs < endMs && KINDS_OF.fsyncs.includes(kind) ? syncMs() : 0)
}

/** The node's own connections break too, but it can open them again. */
export function closePort(
  { kernel, network }: SimulationEnvironment,
  { name }: SimulatedNode,
  { hosts, lastsMs }: { readonly hosts: readonly string[]; readonly lastsMs: number },
): void {
  for (const host of hosts.filter((one) => one !== name)) {
    network.setLink(host, name, { refuseDials: true })
    network.breakChannels(host, name)
    kernel.schedule(kernel.nowMs + lastsMs, () => network.setLink(host, name, { refuseDials: false }))
  }
}

/** The process runs for a few milliseconds at a time, as under a tight CPU quota. */
export function starve(
  { kernel }: SimulationEnvironment,
  node: SimulatedNode,
  { random, lastsMs }: { readonly random: Random; readonly lastsMs: number },
): void {
  const endMs = kernel.nowMs + lastsMs
  const pause = (): void => {
    node.pause()
    kernel.schedule(kernel.nowMs + randomIntBetween(random, 400, 700), () => {
      node.resume()
      if (kernel.nowMs < endMs) kernel.schedule(kernel.nowMs + 3, pause)
    })
  }
  pause()
}

/** Until `lastsMs` is over, hangs or slows a disk or closes a port every few seconds, beside whatever the nemesis does. */
export function keepHalfBreaking(world: SimulationEnvironment, lastsMs: number): void {
  const { kernel, cluster } = world
  const random = world.randomStreams.stream('half-broken')
  const endMs = kernel.nowMs + lastsMs
  const strike = (): void => {
    const leftMs = endMs - kernel.nowMs
    if (leftMs <= 0 || world.nemesis.isStopped) return
    const node = randomElement(random, cluster.nodes)
    const faultMs = Math.min(leftMs, randomIntBetween(random, 1_000, 15_000))
    const fault = randomElement(random, ['hang', 'hang', 'slow', 'close'] as const)
    const syncMs = randomIntBetween(random, 500, 5_000)
    world.log(`fault ${fault} ${node.name} for ${Math.round(faultMs)} ms`)
    if (fault === 'hang')
      hangDisk(world, node, { calls: randomElement(random, HANGING_CALLS), lastsMs: faultMs })
    else if (fault === 'slow') slowDisk(world, node, { syncMs: () => syncMs, lastsMs: faultMs })
    else closePort(world, node, { hosts: cluster.hostNames, lastsMs: faultMs })
    kernel.schedule(kernel.nowMs + randomIntBetween(random, 1_000, 10_000), strike)
  }
  strike()
}
