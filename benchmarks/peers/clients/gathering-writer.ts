// Batching for the libraries that have none: values go out at once while a partition is below its in-flight limit, and accumulate otherwise.
import { BATCH_BYTES, fail, PARTITIONS, type Writer } from './driver.js'

/** About the bytes that a record adds to its value in a batch of Kafka. */
const RECORD_OVERHEAD_BYTES = 10
/** Keeps a backlog of 1 kB records below Kafka's limit for a batch. */
const GATHERED_MESSAGES_MAX = 1_000

export function gatheringWriter(
  {
    inFlight,
    recordsMax = Number.POSITIVE_INFINITY,
  }: { readonly inFlight: number; readonly recordsMax?: number },
  send: (partition: number, values: readonly Buffer[]) => Promise<unknown>,
): Writer {
  const idle = Array.from({ length: inFlight }, () => PARTITIONS).flat()
  const lanes = idle.length
  const waiting: Buffer[][] = []
  let onProgress = (): void => {}
  const sendWaiting = (): void => {
    while (idle.length > 0 && waiting.length > 0) {
      const partition = idle.shift()!
      send(partition, waiting.shift()!).then(() => {
        idle.push(partition)
        sendWaiting()
        onProgress()
      }, fail)
    }
  }
  const whenProgressMeets = (holds: () => boolean): Promise<void> =>
    new Promise((resolve) => {
      onProgress = () => {
        if (holds()) resolve()
      }
      onProgress()
    })
  return {
    write: (values) => {
      const full = Math.min(recordsMax, Math.floor(BATCH_BYTES / (values[0]!.length + RECORD_OVERHEAD_BYTES)))
      for (const value of values) {
        const last = waiting.at(-1)
        if (last === undefined || last.length >= full) waiting.push([value])
        else last.push(value)
      }
      sendWaiting()
      return whenProgressMeets(() => waiting.length <= lanes)
    },
    end: () => whenProgressMeets(() => idle.length === lanes),
  }
}

/** One call is in flight at a time, which keeps the records of a key in order. */
export function gatheringSender<T>(send: (messages: T[]) => Promise<unknown>): (message: T) => void {
  const waiting: T[] = []
  let isSending = false
  const drain = async (): Promise<void> => {
    while (waiting.length > 0) await send(waiting.splice(0, GATHERED_MESSAGES_MAX))
    isSending = false
  }
  return (message) => {
    waiting.push(message)
    if (isSending) return
    isSending = true
    queueMicrotask(() => void drain().catch(fail))
  }
}
