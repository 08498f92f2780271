// Prepares a release: npm run release -- <version> [--push]
// Sets the version, dates the changelog, runs test:all, and creates the commit, the tag and a tarball to inspect. Nothing leaves this
// machine without --push. The pushed tag starts .github/workflows/release.yml, which alone publishes.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))

/**
 * @param {string} command
 * @param {string[]} args
 */
const run = (command, ...args) => execFileSync(command, args, { stdio: 'inherit' })
/** @param {string[]} args */
const git = (...args) => execFileSync('git', args, { encoding: 'utf8' }).trim()

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(`release: ${message}`)
  process.exit(1)
}

/**
 * @param {string} version
 * @param {string} tag
 */
function commitAndTag(version, tag) {
  const changelog = readFileSync('CHANGELOG.md', 'utf8')
  const heading = `\n## ${version} (unreleased)\n`
  if (!changelog.includes(heading)) fail(`CHANGELOG.md has no heading "${heading.trim()}".`)
  const date = new Date().toISOString().slice(0, 10)
  const chart = 'deploy/helm/vltava/Chart.yaml'
  const files = ['CHANGELOG.md', 'package.json', 'package-lock.json', 'src/base/version.ts', chart]
  try {
    writeFileSync('CHANGELOG.md', changelog.replace(heading, `\n## ${version} (${date})\n`))
    run('npm', 'version', version, '--no-git-tag-version', '--allow-same-version')
    run(process.execPath, 'scripts/write-version.mjs')
    writeFileSync(chart, readFileSync(chart, 'utf8').replace(/^(version|appVersion): .*/gm, `$1: ${version}`))
    run('npm', 'ci')
    run('npm', 'run', 'test:all')
  } catch (error) {
    git('restore', '--', ...files)
    fail(`${error instanceof Error ? error.message : String(error)}\nNothing was committed.`)
  }
  git('commit', '--message', `release: Release ${version}`, '--', ...files)
  git('tag', '--annotate', tag, '--message', `Vltava ${version}`)
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { push: { type: 'boolean' } },
})
const [version = ''] = positionals
if (positionals.length !== 1 || !/^\d+\.\d+\.\d+$/.test(version))
  fail('usage: npm run release -- <major.minor.patch> [--push]')
if (process.platform !== 'linux') fail('a release must pass "npm run test:all", which needs Linux.')
if (git('status', '--porcelain') !== '') fail('the working tree has uncommitted changes.')
if (git('branch', '--show-current') !== 'main') fail('releases are made from the branch main.')

const tag = `v${version}`
const isTagged = git('tag', '--list', tag) !== ''
if (isTagged && git('rev-parse', `${tag}^{commit}`) !== git('rev-parse', 'HEAD'))
  fail(`the tag ${tag} exists and is not the current commit.`)

if (!isTagged) commitAndTag(version, tag)
if (values.push) {
  run('git', 'push', '--atomic', 'origin', 'main', tag)
  console.log(`${tag} is pushed. The workflow "Release" tests and publishes it.`)
} else {
  run('npm', 'pack', '--silent')
  console.log(`${tag} is tagged. Inspect vltava-${version}.tgz, then run this command again with --push.`)
}
