// Shows one user's account. It reads directly from the brokers: first the history of that key, then each new record.
import { createReader, json } from 'vltava/client/reader'
import type { Entry } from '../src/entry.ts'

const ROWS_MAX = 100
const rows = document.querySelector('tbody')!

function show(selector: string, text: string): void {
  document.querySelector(selector)!.textContent = text
}

async function fetchSession(): Promise<{ user: string; bootstrap: string; token: string }> {
  const response = await fetch('/session')
  if (!response.ok) throw new Error(`/session responded with ${response.status}`)
  return await response.json()
}

for (const button of document.querySelectorAll('button')) {
  // The id changes only once the outcome is known, so another click after an error cannot buy twice.
  let id = crypto.randomUUID()
  const buy = async (): Promise<void> => {
    const body = JSON.stringify({ id, item: button.value })
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
    const response = await fetch('/orders', request).catch(() => null)
    const isDecided = response?.status === 201 || response?.status === 402
    if (isDecided) id = crypto.randomUUID()
    show('[role=alert]', isDecided ? '' : 'The order is not confirmed. Please try again.')
  }
  button.addEventListener('click', () => void buy())
}

try {
  const { user, bootstrap } = await fetchSession()
  const reader = createReader({ bootstrap, auth: { token: async () => (await fetchSession()).token } })
  const entries = reader.topic('accounts', { value: json<Entry>() }).records({
    keys: [user],
    from: 'beginning',
    consumer: { onProblem: ({ error }) => show('[role=status]', `Reconnecting. ${error.message}`) },
  })
  await entries.ready()
  show('h1', `The account of ${user}`)
  show('[role=status]', 'Live')
  for await (const { value } of entries) {
    show('[role=status]', 'Live')
    const row = rows.insertRow(0)
    for (const cell of [
      value.type,
      value.type === 'paid' ? `${value.cents} cents` : value.item,
      value.balance,
    ])
      row.insertCell().textContent = String(cell)
    if (rows.rows.length > ROWS_MAX) rows.deleteRow(-1)
  }
} catch (error) {
  show('[role=status]', `Stopped. ${error instanceof Error ? error.message : String(error)}`)
}
