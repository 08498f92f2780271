// Stores an order and its event in one transaction. It needs no broker.
import pg from 'pg'

const [customer, item] = process.argv.slice(2)
if (!customer || !item) throw new Error('Usage: node dist/place-order.js <customer> <item>')

const database = new pg.Client()
await database.connect()
try {
  await database.query('begin')
  const { rows } = await database.query('insert into orders (customer, item) values ($1, $2) returning *', [
    customer,
    item,
  ])
  await database.query('select publish($1, $2)', [customer, JSON.stringify(rows[0])])
  await database.query('commit')
} finally {
  await database.end()
}
