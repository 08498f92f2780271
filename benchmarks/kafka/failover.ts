// The time without progress of producers with the default config, when a broker is killed that leads some of their partitions.
import { setTimeout as delay } from 'node:timers/promises'
import type { Figures } from './figures.js'
import type { JavaTools } from './java-tools.js'
import { createTopic, kafkajsOf, type System, writeEverywhere } from './systems.js'

const STEADY_MS = 500
const GAP_MAX_MS = 60_000

export async function measureFailover(
  system: System,
  broker: number,
  { java, figures }: { readonly java: JavaTools | null; readonly figures: Figures },
): Promise<void> {
  const topic = await createTopic(system, true)
  await java?.('start-probe', system, topic)
  const stopProbe = await startProbe(system, topic)
  await delay(STEADY_MS)
  process.kill(system.pids()[broker]!, 'SIGKILL')
  await delay(STEADY_MS)
  const add = (client: string, gapMs: number): void =>
    figures.add(
      { title: `longest wait of ${client} after \`kill -9\` of a leader`, unit: ' s' },
      system,
      gapMs / 1_000,
    )
  add('kafkajs', await stopProbe())
  if (java !== null) add('the Java producer', Number(await java('stop-probe', system)))
}

/** Writes to all partitions again and again. @returns a function that stops after one more write, and tells the longest one. */
async function startProbe(system: System, topic: string): Promise<() => Promise<number>> {
  const producer = kafkajsOf(system).producer()
  await producer.connect()
  await writeEverywhere(producer, topic)
  let isStopping = false
  const probe = async (): Promise<number> => {
    let longestMs = 0
    for (let isLast = false, sinceMs = performance.now(); !isLast; ) {
      const wasStopping = isStopping
      try {
        await writeEverywhere(producer, topic)
        longestMs = Math.max(longestMs, performance.now() - sinceMs)
        sinceMs = performance.now()
        isLast = wasStopping
      } catch (error) {
        // kafkajs gives up after about 10 s; an application would send again.
        if (performance.now() - sinceMs > GAP_MAX_MS) throw error
      }
    }
    return longestMs
  }
  const probing = probe().finally(() => void producer.disconnect())
  return () => {
    isStopping = true
    return probing
  }
}
