import { seededRandom } from '../../src/base/random.ts'
import { createNodeRandom } from '../../src/io/platform/node/node-crypto.ts'
import { createWebRandom } from '../../src/io/platform/web/web-platform.ts'
import { randomContract } from './random-contract.ts'

randomContract('node', createNodeRandom)
randomContract('web', createWebRandom)
randomContract('seeded', () => seededRandom(42))
