// This program keeps a copy of the strings price:* in an SQLite file. It is a separate module, so
// that Quorate does not depend on an SQLite driver.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"

	_ "github.com/mattn/go-sqlite3"
	"github.com/redis/go-redis/v9"
)

const schema = `
CREATE TABLE IF NOT EXISTS prices (key TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS position (id TEXT NOT NULL);`

func main() {
	if len(os.Args) != 2 {
		log.Fatal("expected the argument FILE")
	}
	file, err := sql.Open("sqlite3", os.Args[1]+"?_journal_mode=WAL&_synchronous=NORMAL")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(mirror(context.Background(), file))
}

func mirror(ctx context.Context, file *sql.DB) error {
	if _, err := file.Exec(schema); err != nil {
		return err
	}
	var position string
	err := file.QueryRow("SELECT id FROM position").Scan(&position)
	if errors.Is(err, sql.ErrNoRows) {
		position, err = rebuild(ctx, file)
	}
	for err == nil {
		if err = follow(ctx, file, position); err == nil {
			position, err = rebuild(ctx, file)
		}
	}
	return err
}

// follow applies the entries after position, until it reads a reset.
func follow(ctx context.Context, file *sql.DB, position string) error {
	var operation []map[string]any // It can span several batches.
	for {
		batch, err := entries(ctx, position)
		if err != nil {
			return err
		}
		for _, entry := range batch {
			if entry.Values["op"] == "reset" {
				return nil
			}
			position, operation = entry.ID, append(operation, entry.Values)
			if entry.Values["left"] != "0" {
				continue
			}
			if err := commit(file, position, func(tx *sql.Tx) error { return apply(ctx, tx, operation) }); err != nil {
				return err
			}
			fmt.Println("applied", position)
			operation = nil
		}
	}
}

func apply(ctx context.Context, tx *sql.Tx, operation []map[string]any) (err error) {
	for _, entry := range operation {
		switch key := entry["key"].(string); {
		case entry["op"] == "del" || entry["type"] != "string":
			err = store(tx, key, nil)
		case entry["form"] == "none": // The value is larger than VALUES.
			err = copyKeys(ctx, tx, key)
		default:
			err = store(tx, key, entry["value"])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rebuild replaces the copy, and returns the position from which to continue.
func rebuild(ctx context.Context, file *sql.DB) (string, error) {
	position, err := head(ctx) // The head must be read before the scan.
	if err != nil {
		return "", err
	}
	if err := commit(file, position, func(tx *sql.Tx) error { return copyAll(ctx, tx) }); err != nil {
		return "", err
	}
	fmt.Println("rebuilt", position)
	return position, nil
}

func copyAll(ctx context.Context, tx *sql.Tx) error {
	if _, err := tx.Exec("DELETE FROM prices"); err != nil {
		return err
	}
	for cursor := uint64(0); ; {
		keys, next, err := retry(ctx, func() *redis.ScanCmd { return db.Scan(ctx, cursor, "price:*", 1000) }).Result()
		if err != nil {
			return err
		}
		if err := copyKeys(ctx, tx, keys...); err != nil {
			return err
		}
		if cursor = next; cursor == 0 {
			return nil
		}
	}
}

// copyKeys stores the current values of keys. MGET returns nil for types other than strings.
func copyKeys(ctx context.Context, tx *sql.Tx, keys ...string) error {
	if len(keys) == 0 {
		return nil
	}
	values, err := retry(ctx, func() *redis.SliceCmd { return db.MGet(ctx, keys...) }).Result()
	for i := 0; err == nil && i < len(keys); i++ {
		err = store(tx, keys[i], values[i])
	}
	return err
}

func store(tx *sql.Tx, key string, value any) (err error) {
	if value == nil {
		_, err = tx.Exec("DELETE FROM prices WHERE key = ?", key)
	} else {
		_, err = tx.Exec("REPLACE INTO prices VALUES (?, ?)", key, value)
	}
	return err
}

// commit makes changes and stores the position in one transaction.
func commit(file *sql.DB, position string, change func(*sql.Tx) error) error {
	tx, err := file.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback() // It does nothing after Commit.
	if err := change(tx); err != nil {
		return err
	}
	if _, err := tx.Exec("DELETE FROM position; INSERT INTO position VALUES (?)", position); err != nil {
		return err
	}
	return tx.Commit()
}
