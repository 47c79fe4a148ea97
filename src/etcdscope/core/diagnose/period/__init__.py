"""Answers "Was it etcd?" for a period, from the service record and the stored samples."""
