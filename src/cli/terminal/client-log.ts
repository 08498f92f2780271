// The logger that commands give to their client. Commands print their own messages, so it drops most events. It prints only what the client
// alone knows: a few warnings, and why a request for a key (such as `vltava get`) keeps being retried.
import { type Log, silentLog } from '../../base/log.ts'
import { KEY_RETRY_EVENT } from '../../model/keys.ts'
import { QUEUE_ORDER_EVENT } from '../../model/queues/jobs.ts'
import { printToStderr, type Terminal } from './terminal.ts'

const PRINTED_WARNINGS: readonly string[] = ['state-can-expire', QUEUE_ORDER_EVENT]

/**
 * Retries are reported from this many failures on. The backoffs until then take one or two seconds, so an ordinary change of leaders prints
 * nothing.
 */
const REPORTED_FAILURES_MIN = 6

/** `otherWarnings` names further log events whose detail is printed. */
export function clientLog(terminal: Terminal, otherWarnings: readonly string[]): Log {
  const printed = new Set([...PRINTED_WARNINGS, ...otherWarnings])
  const reportedCodes = new Set<unknown>()
  const print: Log['warn'] = (event, fields) => {
    if (printed.has(event)) printToStderr(terminal, String(fields?.['detail']))
  }
  const log: Log = {
    ...silentLog,
    debug(event, { topic, failures, code, detail } = {}) {
      if (event !== KEY_RETRY_EVENT || Number(failures) < REPORTED_FAILURES_MIN || reportedCodes.has(code))
        return
      reportedCodes.add(code)
      printToStderr(
        terminal,
        `Waiting for topic ${String(topic)}, and trying again. ${String(code)}: ${String(detail)}`,
      )
    },
    info: print,
    warn: print,
    child: () => log,
  }
  return log
}
