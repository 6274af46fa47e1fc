"""Keep a copy of the strings price:* in an SQLite file."""

import sqlite3
import sys

from capture import entries, head, read
from connection import binary, call

SCHEMA = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
CREATE TABLE IF NOT EXISTS prices (key TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS position (id TEXT NOT NULL);
"""


def store(sql, key, value):
    if value is None:
        sql.execute("DELETE FROM prices WHERE key = CAST(? AS TEXT)", [key])
    else:
        sql.execute("REPLACE INTO prices VALUES (CAST(? AS TEXT), CAST(? AS TEXT))", [key, value])


def commit(sql, position):
    """Commit the position together with the changes. The first change began the transaction."""
    sql.execute("DELETE FROM position")
    sql.execute("INSERT INTO position VALUES (?)", [position])
    sql.commit()


def rebuild(sql):
    """Replace the copy, and return the position from which to continue."""
    sql.execute("DELETE FROM prices")
    position, cursor = head(), 0  # The head must be read before the scan.
    while True:
        cursor, keys = call("SCAN", cursor, "MATCH", "price:*", "COUNT", 1000, client=binary)
        values = call("MGET", *keys, client=binary) if keys else []
        for i, key in enumerate(keys):
            store(sql, key, values[i])
        if cursor == 0:
            break
    commit(sql, position)
    print("rebuilt", position)
    return position


def mirror(sql):
    row = sql.execute("SELECT id FROM position").fetchone()
    position = row[0] if row else rebuild(sql)
    while True:
        for position, entry in entries(position):
            key = entry[b"key"]
            if entry[b"op"] == b"reset":
                break
            if entry[b"op"] == b"del" or entry[b"type"] != b"string":
                store(sql, key, None)
            elif entry[b"form"] == b"none":  # The value is larger than VALUES.
                store(sql, key, read(key))
            else:
                store(sql, key, entry[b"value"])
            if entry[b"left"] == b"0":
                commit(sql, position)
                print("applied", position)
        position = rebuild(sql)


if len(sys.argv) != 2:
    sys.exit("expected the argument FILE")
database = sqlite3.connect(sys.argv[1])
database.executescript(SCHEMA)
mirror(database)
