// Keyed records at a fixed rate. Keep it equal to `keyed` in kafka-client.java.
import { once } from 'node:events'
import { BenchValues, scheduleSends } from '../../../dist/cli/bench/load.js'
import type { KeyedWriter } from './driver.js'
import type { ClientRequest, ClientResponse } from './protocol.js'

/** Latency counts from the time at which a record was due. At the deadline, a record counts with the time that it has waited. */
export async function sendKeyed(
  writer: KeyedWriter,
  {
    records,
    leadInRecords,
    rate,
    sizeBytes,
  }: Pick<ClientRequest, 'records' | 'leadInRecords' | 'rate' | 'sizeBytes'>,
  deadline: AbortSignal,
): Promise<ClientResponse> {
  const values = new BenchValues(sizeBytes)
  const acknowledgedAtMs = new Float64Array(records)
  const startMs = performance.now()
  const sendAll = async (): Promise<void> => {
    let sent = 0
    for await (const { count } of scheduleSends({
      records,
      rate,
      sizeBytes,
      durationMs: Number.POSITIVE_INFINITY,
    })) {
      for (const end = sent + count; sent < end; sent++) {
        if (deadline.aborted) return
        const index = sent
        const onAcknowledged = (): void => {
          acknowledgedAtMs[index] = performance.now()
        }
        while (!writer.enqueue(`k${index}`, values.next(), onAcknowledged)) await writer.writable()
      }
    }
    await writer.flush()
  }
  await Promise.race([once(deadline, 'abort'), sendAll()])
  const endMs = performance.now()
  if (deadline.aborted) await writer.abort()
  const latencies = acknowledgedAtMs
    .map((atMs, index) => (atMs || endMs) - (startMs + (index * 1_000) / rate))
    .subarray(leadInRecords)
    .sort()
  const percentile = (share: number): number => latencies[Math.floor(latencies.length * share)]!
  return {
    records: acknowledgedAtMs.filter((atMs) => atMs > 0).length,
    elapsedMs: endMs - startMs,
    p50Ms: percentile(0.5),
    p99Ms: percentile(0.99),
  }
}
