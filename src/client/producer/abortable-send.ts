// `producer.send` with a signal. A record can be withdrawn until it is in a batch, which is encoded and may be in flight.

import type { VltavaError } from '../../model/errors.ts'
import { abortedError } from '../common/abort.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../common/records.ts'
import type { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import type { BufferWaiters } from './buffer-waiters.ts'
import type { OnAwaitingMetadata } from './record-appender.ts'
import { copyRecord } from './record-input.ts'

export interface AbortableSend {
  readonly record: ProducerRecord
  readonly signal: AbortSignal
  readonly abortListeners: SharedAbortListeners
  readonly bufferWaiters: BufferWaiters
  /**
   * Returns false if the buffer is full. If the record must first wait for its topic's metadata, this calls `onAwaitingMetadata` with a
   * function that withdraws it from that wait.
   */
  readonly append: (
    record: ProducerRecord,
    onSettled: OnSettled,
    onAwaitingMetadata: OnAwaitingMetadata,
  ) => boolean
}

export function sendAbortably({
  record,
  signal,
  abortListeners,
  bufferWaiters,
  append,
}: AbortableSend): Promise<Receipt> {
  return new Promise((resolve, reject) => {
    /**
     * Takes the record back, and returns whether it will certainly not be sent. The function is replaced as the record moves on: from the
     * wait for buffer space, perhaps to the wait for metadata, and then into a batch, where it is too late.
     */
    let withdraw = (): boolean => true
    const stopListening = abortListeners.add(signal, () => {
      const possibleEffect = withdraw()
        ? undefined
        : 'the record was already in a batch, and may still be stored'
      reject(abortedError(signal, { call: 'send', possibleEffect }))
      // The records that waited behind this one may fit now.
      bufferWaiters.wake()
    })
    const fail = (error: VltavaError): void => {
      stopListening()
      reject(error)
    }
    const onSettled: OnSettled = (error, receipt) => {
      if (error !== null) return fail(error)
      stopListening()
      resolve(receipt!)
    }
    const attempt = (input: ProducerRecord): boolean => {
      // The abort of another send with the same signal has freed the space, and this send's abort listener is about to run. Returning true
      // leaves the queue of waiters without appending.
      if (signal.aborted) return true
      const withdrawFromWaiters = withdraw
      withdraw = () => false
      const isAccepted = append(input, onSettled, (withdrawFromTopic) => {
        withdraw = withdrawFromTopic
      })
      if (!isAccepted) withdraw = withdrawFromWaiters
      return isAccepted
    }
    if (bufferWaiters.isEmpty && attempt(record)) return
    const copy = copyRecord(record)
    const stopWaiting = bufferWaiters.add(() => attempt(copy), fail, copy?.topic)
    withdraw = () => {
      stopWaiting()
      return true
    }
  })
}
