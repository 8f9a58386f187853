"""Runs a prepared statement with binary parameters and results, through PostgreSQL's own library."""
from ctypes import CDLL, c_char_p, c_int, c_void_p

pq = CDLL("libpq.so.5")
pq.PQconnectdb.restype = pq.PQexecPrepared.restype = c_void_p
connection = c_void_p(pq.PQconnectdb(b"host=n2 user=app dbname=postgres password=hunter2"))
sql = b"select $1::int8 as id, $2::text as name, -10000.050 as price, 0.00001 as small, true as ok"
pq.PQprepare(connection, b"s", sql, 0, None)
pq.PQdescribePrepared(connection, b"s")
values = (c_char_p * 2)((-52).to_bytes(8, "big", signed=True), None)
result = pq.PQexecPrepared(connection, b"s", 2, values, (c_int * 2)(8, 0), (c_int * 2)(1, 1), 1)
assert pq.PQntuples(c_void_p(result)) == 1
pq.PQfinish(connection)
