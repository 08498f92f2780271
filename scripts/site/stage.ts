// Writes the input of VitePress: a page for each file that the README leads to, the Markdown files as they are, and llms.txt.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { INDEX, llmsText, partsOf } from './contents.ts'
import { isImage, pageOf, pagePathOf, type Repository } from './pages.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const STAGE = join(ROOT, 'scripts/site/dist-pages')

function write(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(join(STAGE, path)), { recursive: true })
  writeFileSync(join(STAGE, path), content)
}

// Ignored files stay out, so that no local secret or data directory can reach the site.
const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
  cwd: ROOT,
  encoding: 'utf8',
})
const repository: Repository = {
  paths: new Set(listed.split('\0')),
  read: (path) => readFileSync(join(ROOT, path), 'utf8'),
}
const parts = partsOf(repository.read(INDEX))
const reached = new Set(['README.md', ...parts.flatMap(({ entries }) => entries.map(({ path }) => path))])

rmSync(STAGE, { recursive: true, force: true })
// A Set also iterates over the elements that are added meanwhile.
for (const path of reached) {
  // An example's own index.html would replace the page of its README.
  if (repository.paths.has(path) && !path.endsWith('.html'))
    write(`public/${path}`, readFileSync(join(ROOT, path)))
  if (isImage(path)) {
    write(path, readFileSync(join(ROOT, path)))
    continue
  }
  const { markdown, linked } = pageOf(path, repository)
  write(pagePathOf(path), markdown)
  for (const target of linked) reached.add(target)
}
write('public/llms.txt', llmsText(JSON.parse(repository.read('package.json')).description, parts))
