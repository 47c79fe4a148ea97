"""The tables of the history, and the number of their format."""

from typing import Final

FORMAT: Final = 8

_FIRST_TABLES: Final = """
CREATE TABLE cluster (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);

-- the flight recorder: rows of about a second, later merged into rows of minutes
CREATE TABLE flight_fresh (
  id INTEGER PRIMARY KEY AUTOINCREMENT, cluster INTEGER NOT NULL,
  begin REAL NOT NULL, end REAL NOT NULL, sweeps INTEGER NOT NULL, data BLOB NOT NULL);
CREATE TABLE flight (
  id INTEGER PRIMARY KEY AUTOINCREMENT, cluster INTEGER NOT NULL,
  begin REAL NOT NULL, end REAL NOT NULL, sweeps INTEGER NOT NULL, bytes INTEGER NOT NULL,
  data BLOB NOT NULL);
CREATE INDEX flight_in_order ON flight (cluster, id, begin, end, bytes);

-- samples: a row per slot with all series, later merged into a row per hour and series
CREATE TABLE series (
  id INTEGER PRIMARY KEY AUTOINCREMENT, cluster INTEGER NOT NULL, member TEXT NOT NULL,
  signal TEXT NOT NULL, key TEXT NOT NULL, bounds TEXT NOT NULL,
  UNIQUE (cluster, member, signal, key, bounds));
CREATE TABLE word (id INTEGER PRIMARY KEY, word TEXT NOT NULL UNIQUE);
CREATE TABLE sample_fresh (
  id INTEGER PRIMARY KEY AUTOINCREMENT, cluster INTEGER NOT NULL, slot INTEGER NOT NULL,
  data BLOB NOT NULL);
CREATE TABLE sample (
  series INTEGER NOT NULL, chunk INTEGER NOT NULL, data BLOB NOT NULL,
  PRIMARY KEY (series, chunk)) WITHOUT ROWID;

-- events, incidents, persisted values
CREATE TABLE effect (
  id INTEGER PRIMARY KEY, cluster INTEGER NOT NULL, at REAL NOT NULL, kind TEXT NOT NULL,
  incident TEXT, data BLOB NOT NULL);
CREATE INDEX effect_by_time ON effect (cluster, at);
CREATE TABLE incident (
  id TEXT PRIMARY KEY, cluster INTEGER NOT NULL, opened_at REAL NOT NULL, closed_at REAL,
  data BLOB NOT NULL) WITHOUT ROWID;
CREATE INDEX incident_by_time ON incident (cluster, opened_at, closed_at);
CREATE TABLE memory (
  cluster INTEGER NOT NULL, key TEXT NOT NULL, data BLOB NOT NULL,
  PRIMARY KEY (cluster, key)) WITHOUT ROWID;
"""
SUMMARIES: Final = """
CREATE TABLE IF NOT EXISTS summary (
  series INTEGER NOT NULL, day INTEGER NOT NULL, data BLOB NOT NULL, PRIMARY KEY (series, day));
CREATE TABLE IF NOT EXISTS summary_due (
  id INTEGER PRIMARY KEY AUTOINCREMENT, cluster INTEGER NOT NULL, hour INTEGER NOT NULL,
  UNIQUE (cluster, hour));
"""
SERVICE_RECORD: Final = """
CREATE TABLE IF NOT EXISTS disruption (
  cluster INTEGER NOT NULL, began REAL NOT NULL, series TEXT NOT NULL, until REAL NOT NULL,
  data BLOB NOT NULL, PRIMARY KEY (cluster, began, series));
CREATE INDEX IF NOT EXISTS disruption_by_end ON disruption (until);
CREATE TABLE IF NOT EXISTS observed (
  cluster INTEGER NOT NULL, began REAL NOT NULL, until REAL NOT NULL,
  PRIMARY KEY (cluster, began)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS cause (
  incident TEXT PRIMARY KEY, cluster INTEGER NOT NULL, began REAL NOT NULL, until REAL NOT NULL,
  rank INTEGER NOT NULL, cause TEXT NOT NULL, text TEXT NOT NULL) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS cause_by_time ON cause (cluster, until);
CREATE TABLE IF NOT EXISTS setup (
  cluster INTEGER NOT NULL, at REAL NOT NULL, members BLOB NOT NULL, kubernetes INTEGER NOT NULL,
  PRIMARY KEY (cluster, at)) WITHOUT ROWID;
"""
SCHEMA: Final = _FIRST_TABLES + SUMMARIES + SERVICE_RECORD
