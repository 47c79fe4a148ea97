"""Small applications of etcd that log what they get, and the ways in which they come to fail."""
