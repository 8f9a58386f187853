"""Runs a prepared statement twice, through MariaDB's own library."""
from ctypes import CDLL, Structure, addressof, c_char, c_int, c_ulong, c_void_p, create_string_buffer


class Bind(Structure):
    """The fields of `MYSQL_BIND` that a parameter needs."""

    _fields_ = [("a", c_char * 16), ("buffer", c_void_p), ("b", c_char * 40), ("bytes", c_ulong),
                ("c", c_char * 24), ("type", c_int), ("d", c_char * 12)]


db = CDLL("libmariadb.so.3")
db.mysql_init.restype = db.mysql_stmt_init.restype = c_void_p
connection = c_void_p(db.mysql_init(None))
db.mysql_real_connect(connection, b"n2", b"app", b"hunter2", b"shop", 3306, None, c_ulong(0))
statement = c_void_p(db.mysql_stmt_init(connection))
sql = b"select id, note from orders where id >= ? and ? <> ''"
assert db.mysql_stmt_prepare(statement, sql, len(sql)) == 0
number, text = c_int(), create_string_buffer(b"text")
parameters = (Bind * 2)(Bind(buffer=addressof(number), type=3), Bind(buffer=addressof(text), bytes=4, type=254))
db.mysql_stmt_bind_param(statement, parameters)
for number.value in -7, 53:
    assert db.mysql_stmt_execute(statement) == 0 and db.mysql_stmt_store_result(statement) == 0
db.mysql_stmt_close(statement)
db.mysql_close(connection)
