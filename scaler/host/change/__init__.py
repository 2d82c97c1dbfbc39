"""Operations that change a host."""
