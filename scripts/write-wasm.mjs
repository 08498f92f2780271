// Compiles the AssemblyScript decoders into a TypeScript module, or with --check fails if that is stale. The result is checked in, so that neither a
// build nor a user's bundler has to handle WebAssembly.
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import asc from 'assemblyscript/asc'

const TARGET = 'src/formats/compression/generated/decoder-module.ts'
/**
 * 10 MiB: the largest decompressed batch, the tables, and 1.8 MiB of input. The size is fixed, because growing would detach a
 * buffer, after which V8 adds a check to every typed array access of the process. Untouched pages take no memory.
 */
const MEMORY_PAGES = 160
const OPTIONS = `-O3 --runtime stub --enable simd --initialMemory ${MEMORY_PAGES} --maximumMemory ${MEMORY_PAGES}`

process.chdir(fileURLToPath(new URL('..', import.meta.url)))
/** @type {Uint8Array | string} */
let binary = ''
const { error } = await asc.main(
  ['src/formats/compression/assembly/index.ts', '--outFile', 'decoder.wasm', ...OPTIONS.split(' ')],
  {
    stderr: process.stderr,
    writeFile(_name, contents) {
      binary = contents
    },
  },
)
if (error) throw error

const text = `// Generated from assembly/ by scripts/write-wasm.mjs. Do not edit.
export const DECODER_MODULE_BASE64: string =
  '${Buffer.from(binary).toString('base64')}'
`
if (!process.argv.includes('--check')) writeFileSync(TARGET, text)
else if (readFileSync(TARGET, 'utf8') !== text) throw new Error(`${TARGET} does not match assembly/.`)
