import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { DeadLetterInfo } from '../../src/client/browser.ts'

const SHOWN_TEXT_MAX_CHARACTERS = 300

/** Headers may hold text of any length, with control characters. */
export function headerText(text: string): string {
  const isCut = text.length > SHOWN_TEXT_MAX_CHARACTERS
  return printableLine(text.slice(0, SHOWN_TEXT_MAX_CHARACTERS)) + (isCut ? '…' : '')
}

/** The error that made a record a dead letter. */
export function LetterError({ error, omitted }: Pick<DeadLetterInfo, 'error' | 'omitted'>): VNode {
  const { name, message, cause } = error
  return (
    <div class="prose letter-error">
      {headerText(name === null ? message : `${name}: ${message}`)}
      {cause !== null && <div class="muted">Caused by {headerText(cause)}</div>}
      {omitted !== undefined && <div class="muted">The letter lacks its record: {headerText(omitted)}</div>}
    </div>
  )
}
