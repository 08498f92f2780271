// The harness must refuse what it would otherwise treat differently from Docker.
import { describe, expect, it } from 'vitest'
import { parseDockerfile, parseDockerignore, parseExecForm } from './support/dockerfile.ts'

const FROM = 'FROM node:26-slim\n'

describe("the harness's Dockerfile parser", () => {
  it('stages, options, comments and continued lines -> instructions', () => {
    expect(
      parseDockerfile(
        `FROM node:24-slim AS build\nRUN a \\\n  # why\n  && b\n\n${FROM}COPY --from=build /a /b`,
      ),
    ).toEqual([
      { name: 'build', nodeMajor: 24, instructions: [{ name: 'RUN', flags: {}, text: 'a && b' }] },
      {
        name: undefined,
        nodeMajor: 26,
        instructions: [{ name: 'COPY', flags: { from: 'build' }, text: '/a /b' }],
      },
    ])
  })

  it.each([
    ['another base image', () => parseDockerfile('FROM node:26-alpine')],
    ['an unknown instruction', () => parseDockerfile(`${FROM}ADD a b`)],
    ['an unknown option', () => parseDockerfile(`${FROM}COPY --chown=node a b`)],
    ['a wildcard', () => parseDockerfile(`${FROM}COPY *.json ./`)],
    ['a variable', () => parseDockerfile(`${FROM}ENV PATH=/a:$PATH`)],
    ['the shell form of a command', () => parseExecForm('vltava serve')],
    ['a .dockerignore that is no allowlist', () => parseDockerignore('node_modules')],
    ['a pattern in the allowlist', () => parseDockerignore('*\n!src/**')],
  ])('%s -> refused', (_, parse) => {
    expect(parse).toThrow('does not understand')
  })
})
