import { createReader, json } from 'vltava/client/reader'

interface Temperature {
  celsius: number
}

const ROWS_MAX = 20
const status = document.querySelector('[role=status]')!
const rows = document.querySelector('tbody')!

function showRow(cells: string[]): void {
  const row = rows.insertRow(0)
  // Whoever may write to the topic chooses these strings, so they must never go into innerHTML.
  for (const cell of cells) row.insertCell().textContent = cell
  if (rows.rows.length > ROWS_MAX) rows.deleteRow(-1)
}

const reader = createReader({ bootstrap: import.meta.env.VITE_BOOTSTRAP ?? '127.0.0.1:7101' })
const temperatures = reader.topic('temperatures', { value: json<Temperature>() })

const records = temperatures.records({
  from: { last: ROWS_MAX },
  onDecodeError: (error) => console.warn(error.message),
  consumer: {
    // The topic keeps records for an hour, and a laptop may sleep for longer.
    autoOffsetReset: 'earliest',
    onProblem: ({ error }) => {
      status.textContent = `Reconnecting. ${error.message}`
    },
  },
})

try {
  await records.ready()
  status.textContent = 'Live'
  for await (const { timestampMs, key, value } of records) {
    status.textContent = 'Live'
    showRow([new Date(timestampMs).toLocaleTimeString(), key ?? '', String(value.celsius)])
  }
} catch (error) {
  status.textContent = `Stopped. ${error instanceof Error ? error.message : String(error)}`
} finally {
  await reader.close()
}
