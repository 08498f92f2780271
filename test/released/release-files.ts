// Takes files of an earlier release from the history of this repository.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

export const TSC = join(REPOSITORY_ROOT, 'node_modules/typescript-native/bin/tsc')

/** A directory that lasts for the test. It is inside of the checkout, so that the checkout's packages are found. */
export function makeWorkDirectory(): string {
  const parent = join(REPOSITORY_ROOT, '.vltava')
  mkdirSync(parent, { recursive: true })
  const directory = mkdtempSync(join(parent, 'released-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** @throws Error with what git said, if the history does not reach back to the commit */
export function extractRelease(commit: string): string {
  const directory = makeWorkDirectory()
  const archive = join(directory, 'archive.tar')
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: REPOSITORY_ROOT })
  execFileSync('tar', ['-xf', archive, '-C', directory])
  symlinkSync(join(REPOSITORY_ROOT, 'node_modules'), join(directory, 'node_modules'), 'dir')
  return directory
}

/** A project in which the declarations of a release are installed. */
export function projectWithRelease(commit: string): string {
  const release = extractRelease(commit)
  execFileSync(process.execPath, [TSC, '-p', 'tsconfig.build.json', '--noCheck', '--emitDeclarationOnly'], {
    cwd: release,
  })
  return projectWith(release)
}

/** The declarations are copied, because the compiler lets a program name the internal types of a package that is only linked. */
export function projectWith(builtPackage: string): string {
  const project = makeWorkDirectory()
  const installed = join(project, 'node_modules/vltava')
  cpSync(join(builtPackage, 'dist'), join(installed, 'dist'), {
    recursive: true,
    filter: (path) => path.endsWith('.d.ts') || statSync(path).isDirectory(),
  })
  cpSync(join(builtPackage, 'package.json'), join(installed, 'package.json'))
  // Otherwise the name `vltava` would lead to the checkout, whose manifest is the nearest one.
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
  return project
}
