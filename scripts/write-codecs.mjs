// Writes src/formats/protocol/wire/generated. With --check it only compares, because a stale codec would drop a new field silently.
import './register-typescript.mjs'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const { generateCodecs } = await import('./codec-generator.ts')

for (const { url, source } of await generateCodecs()) {
  if (!process.argv.includes('--check')) writeFileSync(url, source)
  else if (readFileSync(url, 'utf8') !== source) {
    console.error(`${fileURLToPath(url)} does not match its schemas. Run "npm run generate".`)
    process.exitCode = 1
  }
}
