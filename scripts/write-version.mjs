// Copies the version from package.json, the one place where it is set, into the source. The client cannot read package.json: it
// also runs in browsers and bundles.
import { readFileSync, writeFileSync } from 'node:fs'

const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
const target = new URL('../src/base/version.ts', import.meta.url)
const source = `// Generated from package.json by scripts/write-version.mjs, which the build runs. Change the version there.
export const VERSION: string = '${version}'
`
if (readFileSync(target, 'utf8') !== source) writeFileSync(target, source)
