// Preloaded into a broker. On SIGURG, which brokers ignore, it collects garbage, and writes its memory usage to the file in this module's query.
import { renameSync, writeFileSync } from 'node:fs'

const path = new URL(import.meta.url).searchParams.get('path')!

process.on('SIGURG', () => {
  // Buffers that one collection finds are freed by the start of the next.
  globalThis.gc!()
  globalThis.gc!()
  writeFileSync(`${path}.tmp`, JSON.stringify(process.memoryUsage()))
  renameSync(`${path}.tmp`, path)
})
