// Gives the test files of a run one directory for the image, so that it is built only once.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { TestProject } from 'vitest/node'

declare module 'vitest' {
  interface ProvidedContext {
    imageDirectory: string
  }
}

/** With DEPLOY_IMAGE_CACHE, the image stays in that directory and is used until you delete it. */
export function setup(project: TestProject): () => void {
  const cache = process.env['DEPLOY_IMAGE_CACHE']
  const directory = cache === undefined ? mkdtempSync(join(tmpdir(), 'vltava-image-')) : resolve(cache)
  project.provide('imageDirectory', directory)
  return () => {
    if (cache === undefined) rmSync(directory, { recursive: true, force: true })
  }
}
